package tunnel

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/internal/testbed/memnet"
)

// Both lanes carry a transfer at once, and each ends after its last byte.
func TestTransfers(t *testing.T) {
	data := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for _, carrier := range []Carrier{QUIC, TLS} {
		p, results := newPair(t, HostNetwork{}, []Carrier{carrier}, nil), make(chan error, 2*NumClasses)
		for class := range NumClasses {
			from, to := p.lanes(t, class)
			say(t, from, to, "hello")
			say(t, to, from, "hello")
			if class == ClassBulk {
				from, to = to, from
			}
			from.EnableTransfers(false)
			to.EnableTransfers(false)
			go func() {
				_, err := from.Write(data)
				results <- errors.Join(err, from.Close())
			}()
			go func() {
				_ = to.SetReadDeadline(time.Now().Add(time.Minute))
				got, err := io.ReadAll(to)
				if err == nil && !bytes.Equal(got, data) {
					err = errors.New("other bytes arrived")
				}
				results <- err
			}()
		}
		for range cap(results) {
			if err := <-results; err != nil {
				t.Errorf("a transfer over %v has failed: %v", carrier, err)
			}
		}
	}
}

func TestInvalidRecordResetsTheLane(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		a, b := newPair(t, n, []Carrier{QUIC}, nil).lanes(t, ClassBulk)
		say(t, a, b, "hello")
		b.EnableTransfers(false)
		if _, err := a.Write([]byte{0xff, 0}); err != nil { // It is a record without bytes.
			t.Fatal(err)
		}
		for _, l := range []*Lane{b, a} {
			if reset := wantReset(t, l); reset.Reason != ReasonProtocol {
				t.Errorf("the lane ended with %v", reset)
			}
		}
	})
}

func TestEnableTransfersAgainChangesNothing(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		a, b := newPair(t, n, []Carrier{QUIC}, nil).lanes(t, ClassBulk)
		say(t, a, b, "hello")
		a.EnableTransfers(false)
		b.EnableTransfers(false)
		say(t, a, b, "first")
		first := a.stream.(*quicStream).transfer.Load()
		a.EnableTransfers(false)
		if a.stream.(*quicStream).transfer.Load() != first || a.conn.(*quicConn).transfers[ClassBulk].Load() != first {
			t.Error("the offsets, which are the nonces, start again")
		}
		say(t, a, b, "second")
	})
}
