//go:build !linux

package relay

// Flush implements [End]. It returns at once, because only Linux is asked for a socket's backlog.
func (e *Socket) Flush() {}

func (e *Socket) backlog() Backlog { return Backlog{} }
