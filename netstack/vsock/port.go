package vsock

import "sheaf/netstack/link"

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

// A StreamStatus holds the statistics of a guest's vsock streams.
type StreamStatus struct {
	Streams    int    `json:"streams"`    // current streams, including those that are opening or closing
	Calls      uint64 `json:"calls"`      // streams that the guest opened
	Dials      uint64 `json:"dials"`      // streams that the host opened
	Refused    uint64 `json:"refused"`    // requests from the guest that found no listener or hit a limit
	Violations uint64 `json:"violations"` // streams reset because of a protocol error by the guest
	Overdue    uint64 `json:"overdue"`    // streams reset because the guest did not confirm their shutdown in time
	BytesFrom  uint64 `json:"bytes_from"` // payload bytes from the guest
	BytesTo    uint64 `json:"bytes_to"`   // payload bytes to the guest
}
