package carryover

// A Part is a layer of a relay's end that holds state.
//
// A relay is saved in two steps. First all of its parts are frozen. A frozen base then yields no further bytes and
// takes all that it is given, so the bytes in the layers above it run out. Once the readers of both bases wait, the
// parts are saved from the top down.
type Part interface {
	// Freeze must not block, and cannot be undone. A base calls parked when its reader has begun to wait for good,
	// possibly more than once. Other parts ignore that function.
	Freeze(parked func())
	// Save adds the part's state. A base puts its own bytes ahead of any that are already in [End.Unsent].
	Save(to Slot) error
}

// A Slot is where a [Part] saves itself.
type Slot struct {
	Relay *Relay
	// Own is the end that has the part, and Other is the relay's other end.
	Own, Other *End
}

// A Saver is a connection that the gateway's next process can continue. A connection that wraps another one must have
// its own method, even if it adds no part. Without that, its relay is closed as at any other stop.
type Saver interface {
	// Parts returns the layers from the base up, or nil while the connection cannot be saved, as in a handshake.
	// The base must be comparable, and equal at each call.
	Parts() []Part
}

// A Conn is any connection of a relay.
type Conn interface{ Reset() }

// PartsOf returns the parts of a connection, followed by those of the layers above it. It returns nil if the connection
// cannot be saved.
func PartsOf(c Conn, above ...Part) []Part {
	saver, ok := c.(Saver)
	if !ok {
		return nil
	}
	parts := saver.Parts()
	if parts == nil {
		return nil
	}
	return append(parts, above...)
}

// A SaveFunc is a [Part] that has nothing to do until it is saved.
type SaveFunc func(to Slot) error

// Freeze implements [Part].
func (SaveFunc) Freeze(func()) {}

// Save implements [Part].
func (f SaveFunc) Save(to Slot) error { return f(to) }
