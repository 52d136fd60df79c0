package status

import "time"

// Split describes split mode between this gateway and one peer.
type Split struct {
	// Active is true if both gateways have agreed on split mode. Otherwise Why gives the reason.
	Active bool   `json:"active"`
	Why    string `json:"why,omitempty"`
	// Off is true if split mode has been turned off on purpose.
	Off bool `json:"off,omitempty"`
	// PacketMode is the number of connections that stay in packet mode because they were open before
	// split mode was. They gain from it only once their clients connect again.
	PacketMode int `json:"packet_mode_connections,omitempty"`
	// Heartbeat is the shorter of the two gateways' heartbeats.
	Heartbeat time.Duration `json:"heartbeat_ns,omitempty"`
	// LongestWindow is the longer of this gateway's window and confirm_window.
	LongestWindow time.Duration `json:"longest_window_ns,omitempty"`
	// Connections is the number of split connections that are open, and LocalKeepalives the number
	// of those whose keepalives stay off the link.
	Connections     int `json:"connections"`
	LocalKeepalives int `json:"local_keepalives"`
	// Reserved is the memory that the connections' streams may fill, in bytes.
	Reserved int64 `json:"reserved_bytes"`
	// Keepalives sums up the counters of the keepalives.
	Keepalives Keepalives `json:"keepalives"`
	SplitCounters
}

// SplitCounters counts the events of split mode since the peer was added.
type SplitCounters struct {
	// Opened counts connections in both directions, and Failed those whose server at this end
	// refused or did not answer.
	Opened uint64 `json:"opened"`
	Failed uint64 `json:"failed"`
	// Overflowed counts the SYNs that were left to packet mode for lack of memory at either end.
	Overflowed uint64 `json:"overflowed"`
	// Expired counts the connections that this gateway closed because their MQTT host fell silent.
	Expired uint64 `json:"expired"`

	// PingsAnswered counts the pings and heartbeats of local hosts that ended at this gateway, and
	// PingsSent those that it sent in the place of the peer's hosts.
	PingsAnswered uint64 `json:"pings_answered"`
	PingsSent     uint64 `json:"pings_sent"`
	// PingsAssumed is a lower bound of the pings and heartbeats of the peer's hosts that ended at the peer.
	PingsAssumed uint64 `json:"pings_assumed"`

	// These count the keepalives of the hosts at both ends that have crossed the link. [SplitCounters.Crossings] explains
	// the reasons. The first two are estimates, because TLS and compression show only a keepalive's size and time.
	CrossedTLS         uint64 `json:"crossed_tls"`
	CrossedCompression uint64 `json:"crossed_compression"`
	CrossedPayload     uint64 `json:"crossed_payload"`
	CrossedRare        uint64 `json:"crossed_rare"`
	CrossedReceiver    uint64 `json:"crossed_receiver"`
	CrossedMessages    uint64 `json:"crossed_messages"`
	CrossedOther       uint64 `json:"crossed_other"`
	CrossedFirst       uint64 `json:"crossed_first"`

	// Resent counts the messages that a host repeated because their reply was late. Abandoned
	// counts the connections that an MQTT client closed while this gateway held its messages. Both
	// suggest that confirm_window is too long.
	Resent    uint64 `json:"resent"`
	Abandoned uint64 `json:"abandoned"`

	// AvoidedSent and AvoidedReceived estimate the bytes of the TCP headers, ACKs and pings that never
	// entered the tunnel. They are included in the peer's Sent.Bytes and Received.Bytes.
	AvoidedSent     uint64 `json:"avoided_sent_bytes"`
	AvoidedReceived uint64 `json:"avoided_received_bytes"`
}

// Add adds o to c.
func (c *SplitCounters) Add(o SplitCounters) {
	c.Opened += o.Opened
	c.Failed += o.Failed
	c.Overflowed += o.Overflowed
	c.Expired += o.Expired
	c.PingsAnswered += o.PingsAnswered
	c.PingsSent += o.PingsSent
	c.PingsAssumed += o.PingsAssumed
	c.CrossedTLS += o.CrossedTLS
	c.CrossedCompression += o.CrossedCompression
	c.CrossedPayload += o.CrossedPayload
	c.CrossedRare += o.CrossedRare
	c.CrossedReceiver += o.CrossedReceiver
	c.CrossedMessages += o.CrossedMessages
	c.CrossedOther += o.CrossedOther
	c.CrossedFirst += o.CrossedFirst
	c.Resent += o.Resent
	c.Abandoned += o.Abandoned
	c.AvoidedSent += o.AvoidedSent
	c.AvoidedReceived += o.AvoidedReceived
}
