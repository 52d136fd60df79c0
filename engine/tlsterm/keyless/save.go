package keyless

import (
	"errors"
	"slices"

	"sheaf/internal/base/carryover"
)

// This file has the methods of Conn that leave it to the gateway's next process.

var errInHandshake = errors.New("the device has begun a TLS handshake during the restart")

// Parts implements [carryover.Saver]. A device that has sent nothing so far continues as if its bytes were passing, so
// the hub terminates its TLS.
func (c *Conn) Parts() []carryover.Part {
	// The hub's side of the handshake is complete only after the report.
	isEstablished := c.isReported.Load() && c.session.CanSave()
	if !isEstablished && !c.isUntouched() {
		return nil
	}
	return carryover.PartsOf(c.Stream, carryover.SaveFunc(c.save))
}

// isUntouched reports whether all bytes have passed unchanged so far.
func (c *Conn) isUntouched() bool { return !c.hasBegun.Load() || c.current() == passing }

// save moves the session to the client's end, which the relay has saved first.
func (c *Conn) save(to carryover.Slot) error {
	if c.isUntouched() {
		return nil
	}
	if !c.isReported.Load() {
		return errInHandshake
	}

	saved, unread, err := c.session.Save()
	if err != nil {
		return err
	}
	records, ticket := c.transport.remaining()
	saved.Withheld = ticket
	saved.RecordLimit = c.limit
	saved.Cutter = c.cutter.Save()

	to.Other.TLS = saved
	to.Other.Unread = slices.Concat(unread, to.Other.Unread)
	to.Other.Unsent = slices.Concat(to.Other.Unsent, records)
	return nil
}
