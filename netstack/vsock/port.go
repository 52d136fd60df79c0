package vsock

import (
	"sheaf/netstack/link"
	"sheaf/netstack/stats"
)

// A PortConfig configures the vhost-user socket device of one guest.
type PortConfig struct {
	CID  uint32 // the guest's context identifier, 3 to 2^32-2
	Path string // the path of the vhost-user socket
	Dial bool   // whether the hypervisor listens at Path and the gateway dials it
}

// A PortStatus describes a port. Its counters are totals over all guests since Plug.
type PortStatus struct {
	Name string `json:"name"`
	CID  uint32 `json:"cid"`

	// Received and Sent count vsock packets. Invalid counts those with a wrong source CID. Dropped is always 0.
	link.Status

	StreamStatus
}

// A StreamStatus holds the statistics of a guest's vsock streams. See [stats.Vsock].
type StreamStatus = stats.Vsock
