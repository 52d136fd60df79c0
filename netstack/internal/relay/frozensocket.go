package relay

import (
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"sheaf/internal/base/carryover"
)

// A duplicable is a socket of the kernel, as a [net.TCPConn] or a [net.UnixConn] is.
type duplicable interface {
	File() (*os.File, error)
}

// Parts implements [carryover.Saver]. The kernel keeps the state of its own socket, including the unread bytes.
func (e *Socket) Parts() []carryover.Part {
	switch c := e.Conn.(type) {
	case carryover.Saver:
		return c.Parts()
	case duplicable:
		if e.raw != nil {
			return []carryover.Part{socketPart{e}}
		}
	}
	return nil
}

type socketPart struct{ socket *Socket }

// Freeze implements [carryover.Part]. The deadline interrupts a read and a write that are waiting.
func (p socketPart) Freeze(parked func()) {
	p.socket.frozen.Store(NewFrozen(parked))
	_ = p.socket.Conn.SetDeadline(time.Unix(1, 0)) // It fails only after a close.
}

// Save implements [carryover.Part].
func (p socketPart) Save(to carryover.Slot) error {
	file, err := p.socket.Conn.(duplicable).File()
	if errors.Is(err, net.ErrClosed) {
		to.Own.IsBroken = true
		return nil
	}
	if err != nil {
		return err
	}

	to.Own.Socket = &carryover.Descriptor{File: file}
	to.Own.Unsent = slices.Concat(p.socket.frozen.Load().Unsent(), to.Own.Unsent)
	to.Own.IsClosed = to.Own.IsClosed || p.socket.isWriteClosed.Load()
	return nil
}

// interruption returns the socket's frozen state if that is the cause of an error, and otherwise nil.
func (e *Socket) interruption(err error) *Frozen {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return e.frozen.Load()
}

// readError returns the error for a read that has failed. If the socket is frozen, it waits until that is closed.
func (e *Socket) readError(err error) error {
	f := e.interruption(err)
	if f == nil {
		return err
	}
	f.Park(e.closed)
	return net.ErrClosed
}
