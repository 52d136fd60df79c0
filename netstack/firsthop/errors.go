package firsthop

import "errors"

// New, Plug and Unplug wrap these errors, and add advice on how to fix the problem.
var (
	ErrAddress = errors.New("not a usable address")
	ErrMAC     = errors.New("not a usable MAC address")
	ErrMTU     = errors.New("MTU out of range")
	ErrName    = errors.New("not a usable name")
	ErrInUse   = errors.New("already in use")
	ErrUnknown = errors.New("no such port")
	ErrFull    = errors.New("too many ports")
)

// Write returns these errors for packets that it rejects. They are preallocated because there may be many such
// packets.
var (
	errMalformed = errors.New("malformed packet for a guest")
	errNoGuest   = errors.New("no guest has the destination address")
)
