package tlsproxy

import (
	"errors"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/relay"
)

// Resume returns the decrypted bytes of a session that the gateway's previous process has left. The result owns the
// stream, unless there is an error.
func Resume(encrypted relay.Stream, saved *carryover.TLS) (relay.Stream, error) {
	return nil, errors.ErrUnsupported
}
