package tlsproxy

import (
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// An infoEnd is the server's end of a connection. It corrects or drops an INFO line at the start
// of the stream, and passes everything else unchanged.
type infoEnd struct {
	relay.End
	clientTLS bool
	drop      bool   // The client has received its INFO line before its handshake.
	started   bool   // The start of the stream has been examined.
	unread    []byte // unread has been received from End but not yet returned.
	err       error  // err follows unread.
}

func (e *infoEnd) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	if !e.started {
		e.started = true
		e.examine(memory)
	}
	if len(e.unread) > 0 {
		c := memory.Chunk()
		n := copy(c.Bytes, e.unread)
		e.unread = e.unread[n:]
		return c, n, nil
	}
	e.unread = nil
	if e.err != nil {
		return nil, 0, e.err
	}
	return e.End.Receive(memory)
}

// readStart receives the server's first bytes. It waits for the rest of a line only after the whole
// prefix, so that it cannot hold up another protocol's short reply.
func (e *infoEnd) readStart(memory *budget.Budget) {
	for e.err == nil &&
		(len(e.unread) == 0 || (len(e.unread) >= len(infoPrefix) && isPartialInfo(e.unread))) {
		c, n, err := e.End.Receive(memory)
		if err != nil {
			e.err = err
			return
		}
		e.unread = append(e.unread, c.Bytes[:n]...)
		memory.Put(c)
	}
}

// examine corrects or drops the INFO line, if the stream starts with one.
func (e *infoEnd) examine(memory *budget.Budget) {
	e.readStart(memory)
	switch info, rest := cutInfo(e.unread); {
	case info == nil:
	case e.drop:
		e.unread = rest
	default:
		e.unread = append(info.line(e.clientTLS), rest...)
	}
}
