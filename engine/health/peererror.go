// Package peererror words a peer's error for a report that already names the peer. The status and doctor both use it.

package health

import (
	"errors"
	"strings"

	"sheaf/tunnel"
)

// Text returns the message of an error, in which a [tunnel.PeerError] has only its operation and its cause.
func Text(err error) string {
	if e, ok := errors.AsType[*tunnel.PeerError](err); ok {
		return strings.ReplaceAll(err.Error(), e.Error(), e.Op+": "+e.Err.Error())
	}
	return err.Error()
}
