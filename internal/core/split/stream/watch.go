package stream

// A watch is a stream that carries no bytes, and that its accepting end refuses once a failed server may
// be back (SPEC.md 16.5).
const (
	// WatchPort is the client's port in the key of a watch. No connection uses it (RFC 6335 section 6).
	WatchPort = 0
	// WatchEnded is the outcome of a watch that has run its course. Any other declines the watch.
	WatchEnded = TimedOut
)

// IsWatch reports whether the stream has the key of a watch.
func (s *Stream) IsWatch() bool {
	if s.opener {
		return s.key.Local.Port() == WatchPort
	}
	return s.key.Remote.Port() == WatchPort
}
