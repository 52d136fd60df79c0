package health

import (
	"errors"
	"strings"

	"sheaf/tunnel"
)

// PeerErrorText returns the message of an error, in which a [tunnel.PeerError] has only its operation and its cause.
// It is for a report that already names the peer.
func PeerErrorText(err error) string {
	if e, ok := errors.AsType[*tunnel.PeerError](err); ok {
		return strings.ReplaceAll(err.Error(), e.Error(), e.Op+": "+e.Err.Error())
	}
	return err.Error()
}
