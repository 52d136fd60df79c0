package status

import (
	"net/netip"
	"time"

	"sheaf/netstack/stats"
)

// TLS counts the TLS records that a lane sent.
type TLS struct {
	// Connections, Records and Bytes count what was decrypted.
	Connections uint64 `json:"connections"`
	Records     uint64 `json:"records"`
	Bytes       uint64 `json:"bytes"`
	// Carried counts the records that were sent still encrypted, by reason.
	Carried map[string]uint64 `json:"carried"`
	// Suites counts the connections with an unsupported cipher suite, by suite.
	Suites map[string]uint64 `json:"suites,omitempty"`
}

// Secrets describes the store of TLS session keys. It never contains a key.
type Secrets struct {
	// Servers lists the servers whose connections are decrypted.
	Servers []string `json:"servers"`
	// Connections counts the connections whose keys were found at this end. Of these, Asked were
	// matched to a flow, Known are still stored, and Evicted made room for others.
	Connections uint64 `json:"connections"`
	Asked       uint64 `json:"asked"`
	Known       uint64 `json:"known"`
	Evicted     uint64 `json:"evicted"`
	// Lines counts the key log lines that held a secret, and Bad those that were malformed.
	Lines   uint64   `json:"lines"`
	Bad     uint64   `json:"bad_lines"`
	KeyLogs []KeyLog `json:"key_logs,omitempty"`
	// FirstBadLine gives the file, the number and the fault of the first malformed line.
	FirstBadLine string `json:"first_bad_line,omitempty"`
}

// KeyLog describes one key log file.
type KeyLog struct {
	Path   string    `json:"path"`
	Fault  string    `json:"fault,omitempty"` // Fault explains why it cannot be read or truncated.
	Grew   time.Time `json:"grew,omitzero"`   // Grew is when new data was last found.
	Bytes  uint64    `json:"bytes"`           // Bytes counts the data read.
	OnDisk bool      `json:"on_disk"`         // OnDisk is false on a tmpfs.
}

// TLSServer describes a server for which the gateway terminates TLS.
type TLSServer struct {
	Servers []string  `json:"servers"`
	To      string    `json:"to"`
	Until   time.Time `json:"certificate_until"`
	// IsKeyless is set at a site that ends an adopted server's TLS with its hub's signatures. Until is zero then.
	IsKeyless bool `json:"keyless,omitempty"`
	// Fault explains why changed certificate files could not be loaded.
	Fault string `json:"fault,omitempty"`
	// Failed counts failed handshakes by reason.
	Failed map[string]uint64 `json:"failed"`
	Stats  stats.TLSServer   `json:"connections"`
	// Failure is the last failed handshake, if it is [Recent] or if none has succeeded since.
	// A client that only opens and closes a connection does not count.
	Failure HandshakeFailure `json:"failure,omitzero"`
}

// HandshakeFailure describes a client's failed TLS handshake.
type HandshakeFailure struct {
	At     time.Time  `json:"at"`
	Client netip.Addr `json:"client"`
	Reason string     `json:"reason"` // Reason is a key of TLSServer.Failed.
	Error  string     `json:"error"`
}

// Upstream describes the broker of an [[upstream]] table, or the backend of a TLS server.
type Upstream struct {
	Servers []string `json:"servers"`
	To      string   `json:"to"`
	TLS     bool     `json:"tls"`
	// Passthrough means that clients' own TLS is relayed. Answered then also counts those that were let through.
	Passthrough bool `json:"passthrough,omitempty"`
	// Until is when the fixed client certificate expires.
	Until time.Time `json:"certificate_until,omitzero"`
	// Fault explains why changed certificate files could not be loaded.
	Fault string `json:"fault,omitempty"`

	// Answered counts the connections on which the broker sent data, and Failed the others by reason.
	Answered uint64            `json:"answered"`
	Failed   map[string]uint64 `json:"failed"`
	// Failing is true if the last connection failed, or another one did within [Recent].
	Failing     bool      `json:"failing"`
	LastError   string    `json:"last_error,omitempty"`
	LastFailure time.Time `json:"last_failure,omitzero"`
	// Commands lists the commands within LastError, as [Verdict.Commands] does.
	Commands *[]Command `json:"commands,omitempty"`
}
