package view

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
)

// EncryptedShare sums up the traffic whose messages nobody can see.
type EncryptedShare struct {
	protocols  []string
	bytes, all uint64 // of IP packets
}

// Add counts the bytes of a protocol.
func (e *EncryptedShare) Add(protocol string, hidden bool, bytes uint64) {
	e.all += bytes
	if !hidden {
		return
	}
	e.bytes += bytes
	if !slices.Contains(e.protocols, protocol) {
		e.protocols = append(e.protocols, protocol)
	}
}

// IsCiphertext says whether messages of a kind hide what they carry, of a protocol that can: of
// TLS it is the records that nobody opened.
func IsCiphertext(encrypted bool, message string) bool {
	return encrypted && message == "application_data"
}

// WriteEncrypted writes how much of the traffic is hidden, and what opens it.
func WriteEncrypted(w io.Writer, e EncryptedShare) {
	if e.bytes == 0 {
		return
	}
	slices.Sort(e.protocols)
	fmt.Fprintf(w, "\n  encrypted: headers and acknowledgements only, for %.0f%% of the traffic (%s). What opens\n",
		100*float64(e.bytes)/float64(e.all), display.Escape(strings.Join(e.protocols, ", ")))
	fmt.Fprintln(w, "  it: [[tls]] in a gateway's file, --keylog FILE in replay; docs/manual.md, \"TLS inside\n  the flow\".")
}

// ProtocolLabel returns the name of a protocol with what a table has to say about it.
func ProtocolLabel(protocol string, hidden bool) string {
	if hidden {
		return protocol + " (encrypted)"
	}
	return protocol
}

// The limits from which on opaque traffic is worth a hint.
const (
	MinOpaqueBytes = 10_000
	MinOpaqueShare = 0.3
)

// encryptedOf sums up what was sent under encryption.
func encryptedOf(events []engine.EventStatus) (e EncryptedShare) {
	for i := range events {
		e.Add(events[i].Protocol, IsCiphertext(events[i].Encrypted, events[i].Message), events[i].BytesIn)
	}
	return e
}

// writeOpaque writes a hint where much of what was sent is of no known protocol.
func writeOpaque(w io.Writer, events []engine.EventStatus) {
	var opaque, all uint64
	for i := range events {
		all += events[i].BytesIn
		if events[i].Protocol == "opaque" {
			opaque += events[i].BytesIn
		}
	}
	if opaque < MinOpaqueBytes || float64(opaque) < MinOpaqueShare*float64(all) {
		return
	}
	fmt.Fprintf(w, "\n  hint: %.0f%% of what was sent is of no known protocol: it is compared by length and\n", 100*float64(opaque)/float64(all))
	fmt.Fprintln(w, "  content only. If it is one of docs/protocols.md, name its port under protocols =")
	fmt.Fprintln(w, "  [\"NAME@PORT\"].")
}
