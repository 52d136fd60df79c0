package seal

// A Carried is a reason for sending a TLS record without decrypting it.
type Carried uint8

// These are the reasons why a record stays encrypted.
const (
	CarriedSecrets  Carried = iota // The secrets are not known yet.
	CarriedSuite                   // The cipher suite is not supported.
	CarriedMismatch                // The secrets do not decrypt it, or its sequence number was not found.
	CarriedUnnamed                 // The server is not configured for decryption.
	// The record is part of a handshake so short that sending the secret would cost more than it saves.
	CarriedShort
	CarriedMemory // The peer has no memory for the keys or the record.
	NumCarried
)

func (c Carried) String() string {
	return [...]string{
		"no secrets", "cipher suite", "secrets do not fit", "server not named", "short handshake", "no memory",
	}[c]
}

// Stats counts the decryption of outbound records.
type Stats struct {
	Connections uint64             // connections with at least one decrypted record
	Records     uint64             // decrypted records
	Bytes       uint64             // content bytes in those records
	Carried     [NumCarried]uint64 // records that stayed encrypted, by reason
	Suites      map[Suite]uint64   // connections with unsupported suites
}

// Add adds the counts of o to s. The two share no memory afterwards.
func (s *Stats) Add(o *Stats) {
	s.Connections += o.Connections
	s.Records += o.Records
	s.Bytes += o.Bytes
	for i := range o.Carried {
		s.Carried[i] += o.Carried[i]
	}
	for suite, n := range o.Suites {
		s.suites()[suite] += n
	}
}

// maxSuites bounds the number of distinct suites that are counted. Fewer than 400 are registered, but a server can
// send any value.
const maxSuites = 64

func (s *Stats) suites() map[Suite]uint64 {
	if s.Suites == nil {
		s.Suites = make(map[Suite]uint64)
	}
	return s.Suites
}

// SuiteNames returns Suites keyed by name, or nil if it is empty.
func (s *Stats) SuiteNames() map[string]uint64 {
	if len(s.Suites) == 0 {
		return nil
	}
	names := make(map[string]uint64, len(s.Suites))
	for suite, n := range s.Suites {
		names[suite.String()] += n
	}
	return names
}

func (s *Stats) refuse(suite Suite) {
	if m := s.suites(); len(m) < maxSuites || m[suite] > 0 {
		m[suite]++
	}
}
