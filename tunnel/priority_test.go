package tunnel

import (
	"io"
	"slices"
	"testing"
	"time"

	"sheaf/internal/testbed/netem"
)

// TestBulkDoesNotDelayMessages fills a link of 2 Mbit/s with bulk. A message may
// wait for the queue of the link, 20 packets or about 110 ms, and a few packets
// more, but not for the bulk that is waiting at the sender.
func TestBulkDoesNotDelayMessages(t *testing.T) {
	p := newPair(t, []Carrier{QUIC}, nil)
	n := newSlowRelay(t, p.b.Addr(), netem.Link{Rate: 2e6, Queue: 28e3})
	cfg := p.cfgA
	cfg.Peers = []PeerConfig{{Name: "b", Fingerprints: []Fingerprint{p.kb.Fingerprint()}, Endpoint: n.Addr()}}
	toB := newTunnel(t, cfg).Peer("b")
	m, mb := openBoth(t, toB, p.toA, ClassMessages)
	bulk, bb := openBoth(t, toB, p.toA, ClassBulk)
	go io.Copy(io.Discard, bb)
	go func() {
		chunk := make([]byte, 256<<10)
		for {
			if _, err := bulk.Write(chunk); err != nil {
				return
			}
		}
	}()
	time.Sleep(time.Second)
	var took []time.Duration
	for range 15 {
		start := time.Now()
		say(t, m, mb, "a message of fifty bytes or so, as they often are")
		took = append(took, time.Since(start))
		time.Sleep(30 * time.Millisecond)
	}
	slices.Sort(took)
	t.Logf("beside bulk a message takes %v at the median, %v at most", took[7], took[14])
	if took[7] > 500*time.Millisecond {
		t.Error("messages wait for bulk")
	}
}
