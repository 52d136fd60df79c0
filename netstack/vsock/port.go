package vsock

import "sheaf/netstack/link"

// A PortConfig says where the socket device of a guest is to be had.
type PortConfig struct {
	CID  uint32 // the guest's, 3 to 2^32-2
	Path string // of the unix socket of vhost-user
	Dial bool   // the hypervisor listens there, not the gateway
}

// A PortStatus tells of a port. Counters are since Plug, over all that ran there.
type PortStatus struct {
	Name string `json:"name"`
	CID  uint32 `json:"cid"`

	// Received and Sent are packets, Invalid those of another CID than the guest's.
	// Nothing is dropped.
	link.Status

	StreamStatus
}

// A StreamStatus tells of the streams of a guest without a NIC.
type StreamStatus struct {
	Streams    int    `json:"streams"`    // that are open, or about to be or to end
	Calls      uint64 `json:"calls"`      // streams that the guest opened
	Dials      uint64 `json:"dials"`      // that were opened to it
	Refused    uint64 `json:"refused"`    // calls where nobody listens, or for which there was no room
	Violations uint64 `json:"violations"` // streams that were reset for what the guest sent
	Overdue    uint64 `json:"overdue"`    // and those whose end it did not confirm in time
	BytesFrom  uint64 `json:"bytes_from"` // payload of streams from the guest
	BytesTo    uint64 `json:"bytes_to"`   // and to it
}
