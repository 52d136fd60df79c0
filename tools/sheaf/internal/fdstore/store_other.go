//go:build !linux || slim

package fdstore

import (
	"context"

	"sheaf/internal/base/carryover"
)

// IsSupported is true if this build can pass a handover on, and take one.
const IsSupported = false

// A Slot is not available in this build.
type Slot struct{}

// Reserve fails with [ErrNoStore].
func Reserve(context.Context) (*Slot, error) { return nil, ErrNoStore }

// Check fails with [ErrNoStore].
func (*Slot) Check() error { return ErrNoStore }

// Leave closes the handover, and fails with [ErrNoStore].
func (*Slot) Leave(h *carryover.Handover) error {
	h.Close()
	return ErrNoStore
}

// Cancel does nothing.
func (*Slot) Cancel() {}

// Take returns no handover.
func Take() (*carryover.Handover, error) { return nil, nil }
