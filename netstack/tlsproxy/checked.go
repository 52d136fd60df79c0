package tlsproxy

import "sheaf/netstack/internal/relay"

// Checked returns a server's end with a function that is like [Upstream.Check], and may be nil.
//
// Only sheaf itself needs this.
func Checked(server relay.End, check func() error) relay.End {
	if check == nil {
		return server
	}
	return &upstreamEnd{End: server, upstream: &Upstream{Check: check}, hasReacted: true}
}
