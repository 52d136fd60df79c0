//go:build bubble

package stack

import (
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/internal/testbed/bubble"
	"sheaf/netstack/internal/relay"
)

// carryWithLoss is like carry, but takes a millisecond for each packet, and loses a third of those that follow the
// handshake. The losses end soon, so that the sender has no reason to give up.
func carryWithLoss(random *rand.Rand) func(from, to *Stack) {
	const handshake, lastLoss = 2, 40
	return func(from, to *Stack) {
		bufs, sizes := [][]byte{make([]byte, 1500)}, []int{0}
		for count := 1; ; count++ {
			if _, err := from.Read(bufs, sizes); err != nil {
				return
			}
			time.Sleep(time.Millisecond)
			isLost := count > handshake && count <= lastLoss && random.IntN(3) == 0
			if !isLost {
				to.Input([][]byte{bufs[0][:sizes[0]]})
			}
		}
	}
}

// drain reads the wanted number of bytes, and returns how many have come within an hour.
func drain(s relay.Stream, want int) int {
	timeout := time.AfterFunc(time.Hour, s.Reset)
	defer timeout.Stop()
	b := make([]byte, 1<<16)
	total := 0
	for total < want {
		n, err := s.TryRead(b)
		if err != nil && (err != relay.ErrWouldBlock || s.WaitRead() != nil) {
			break
		}
		total += n
	}
	return total
}

// No further write follows these messages, so only the sender's timers can repair their losses.
func TestLastMessagesArriveAfterLosses(t *testing.T) {
	const messages, size = 20, 700
	seeds := []uint64{12803} // With this rare one, a SACK cancels the tail loss probe.
	for seed := range uint64(500) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		bubble.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			client, server := newPairWith(t, carryWithLoss(random)).connect(t, 1)
			defer client.Close()
			defer server.Close()
			go func() {
				for range messages {
					if client.Send(make([]byte, size)) != nil {
						return
					}
					time.Sleep(500 * time.Microsecond)
				}
			}()
			if got := drain(server, messages*size); got != messages*size {
				t.Errorf("seed %d: received %d bytes within an hour, want %d", seed, got, messages*size)
				client.Reset()
			}
		})
	}
}
