//go:build linux

package vhostuser

import (
	"errors"
)

// A Direction says which way a Device's queue carries data.
type Direction bool

// The device writes to the buffers of a ToGuest queue, and reads those of a FromGuest queue.
const (
	ToGuest   Direction = false
	FromGuest Direction = true
)

// An Offer describes a Device to front ends. It must not change.
type Offer struct {
	Name     string      // the device type, for the log
	Queues   []Direction // indexed by queue number; the driver must set up all of them
	Features uint64      // device-specific feature bits; the Backend adds virtio.FeaturesOfRings
	// Config is the device's configuration space of at most 256 bytes, which the Backend retains. If it is nil,
	// front ends cannot read one.
	Config []byte
	// MTU is the largest value that a front end may set with NET_SET_MTU. Zero disables that request.
	MTU int
	// Resume, unless it is nil, lets the device keep its state while the guest is paused. When the front end stops the
	// rings, Stop is then deferred. If the rings start again where they were, Resume gets them in place of Stop and
	// Start. It must not block. The rings of such a device discard nothing while they are disabled.
	Resume func(rings []*Ring)
}

// A Device is the virtio device that a Backend presents to a guest. The Backend calls its methods one at a time,
// and never from within a method of a Ring.
type Device interface {
	Offer() Offer

	// Start is called once the guest's driver has set up all queues, with one ring per queue and the features that
	// the driver accepted. The device may use the rings until Stop. Start must not block.
	Start(rings []*Ring, features uint64)

	// Stop is called when the rings of the last Start have been stopped. Their methods no longer block, and return
	// ErrStopped. The device must discard any state that it shared with the guest.
	Stop()
}

// The methods of a Ring return these errors.
var (
	ErrStopped  = errors.New("vhost-user: the ring is stopped")
	ErrDisabled = errors.New("vhost-user: the ring is disabled")
)
