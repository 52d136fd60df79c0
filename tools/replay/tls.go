package replay

import (
	"net/netip"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/keylog"
)

// table returns an end's table of TLS connections. As with live gateways, only the end beside the
// broker has the session keys, and it sends them to the other end. The server of a connection is
// identified as for any other conversation.
func (r *Replay) table(end Direction) *seal.Table {
	cfg := seal.Config{Served: r.sides.serves}
	if end == Down {
		cfg.Secrets = r.cfg.Secrets
	}
	return seal.NewTable(cfg, keylog.DefaultConnections)
}

// serves reports whether an address is the broker's end of a conversation.
func (s *sides) serves(server netip.AddrPort) bool { return s.servers[server] }

// A TLSReport counts the TLS records that were decrypted, and those that were carried unchanged.
type TLSReport struct {
	Connections uint64            `json:"connections"` // Connections counts those with a decrypted record.
	Records     uint64            `json:"records"`     // Records counts the decrypted ones.
	Bytes       uint64            `json:"bytes"`       // Bytes is the size of their plaintext.
	Carried     map[string]uint64 `json:"carried"`     // Carried counts the other encrypted records, by reason.
	// Suites counts the connections with unsupported cipher suites.
	Suites map[string]uint64 `json:"suites,omitempty"`
}

// A SecretsReport describes the TLS session keys that were supplied. The caller fills it in.
type SecretsReport struct {
	Connections uint64 `json:"connections"` // Connections counts those whose keys were supplied.
	Met         uint64 `json:"met"`         // Met counts those whose ClientHello is in the capture.
	Evicted     uint64 `json:"evicted"`     // Evicted counts those whose keys were dropped to make room.
	BadLines    uint64 `json:"bad_lines"`   // BadLines counts the unreadable lines of key logs.
	// FirstBadLine gives the file, the number and the fault of the first of them.
	FirstBadLine string `json:"first_bad_line,omitempty"`
}

// tlsReport returns the TLS counters of a direction.
func (r *Replay) tlsReport(d Direction) TLSReport {
	out := TLSReport{Carried: make(map[string]uint64)}
	s := &r.Stats(d).TLS
	out.Connections = s.Connections
	out.Records = s.Records
	out.Bytes = s.Bytes
	for why := range seal.NumCarried {
		out.Carried[why.String()] = s.Carried[why]
	}
	out.Suites = s.SuiteNames()
	return out
}
