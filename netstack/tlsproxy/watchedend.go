package tlsproxy

import "sheaf/netstack/internal/relay"

// A watchedEnd is the end for a stream that [Interception.Watch] has returned. The public interface of a stream has no
// Flush, so the end does not rely on that wrapper to pass the call on.
type watchedEnd struct {
	relay.StreamEnd
	client relay.Stream
}

// Flush implements [relay.End].
func (e watchedEnd) Flush() {
	e.StreamEnd.Flush()
	relay.Flush(e.client)
}
