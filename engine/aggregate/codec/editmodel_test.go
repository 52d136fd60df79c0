package codec

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
)

// editLimits have neither a body model nor a history.
var editLimits = wire.Limits{Flows: 1 << 18, Templates: 1 << 12, Bodies: 8 << 20, Packets: 1 << 13, Bytes: 4 << 20}

// withoutModel turns the context-mixing model off, so that bodies are coded as edits.
func withoutModel(l wire.Limits) wire.Limits {
	l.Model = 0
	return l
}

// The digests pin the wire format. Each covers the control fields and literals
// of a shared and a private direction.
func TestFramesOfEditsAreUnchanged(t *testing.T) {
	for name, want := range map[string]string{
		"mixed-20.pcap.gz":                     "2bb7d292d6c40f7dc5a8f53f",
		"odd.pcap":                             "82252c3b1d75765bb36a1c17",
		"telemetry-40-ws.pcap.gz":              "f5144f6936d98dcf18914592",
		"recorded/amqp-fanout-100.pcap.gz":     "5b8e2c7b0e32306fc2234203",
		"recorded/mqtt-noise-50-qos1.pcap.gz":  "500c2f1b698fb56f078ea0fc",
		"recorded/nats-fanoutskew-100.pcap.gz": "d7c77642bb54bf6131a2a49d",
	} {
		packets, digest := codectest.Load(t, "../../../testdata/"+name, 4000), sha256.New()
		for _, private := range []bool{false, true} {
			x := newExchange(t, Config{Limits: editLimits, Private: private})
			x.late = true
			for _, p := range packets {
				x.run(p.Way, p.At, p.Data)
				for d := range x.inFlight {
					for _, f := range x.inFlight[d] {
						digest.Write(f.Control)
						digest.Write(f.Literals)
						x.deliver(d)
					}
				}
			}
		}
		if got := fmt.Sprintf("%.12x", digest.Sum(nil)); got != want {
			t.Errorf("%s: the digest is %s, want %s", name, got, want)
		}
	}
}
