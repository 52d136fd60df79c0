package conntrack

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacerSpreadsResets(t *testing.T) {
	for _, peers := range []int{1, 25, 26, 200} {
		synctest.Test(t, func(t *testing.T) {
			marked := map[int]int{}
			for peer := range peers {
				marked[peer] = 3 + peer%2
			}
			left := maps.Clone(marked)
			times := make(chan time.Time, 4*peers)
			var last time.Time
			lastOfFirst := time.Now().Add(-peerInterval)
			p := NewPacer(func(peer int) bool {
				if left[peer] == 0 {
					return false
				}
				if time.Since(last) < gatewayInterval || peer == 0 && time.Since(lastOfFirst) < peerInterval {
					t.Errorf("%d peers: a reset of peer %d comes too soon", peers, peer)
				}
				left[peer]--
				last = time.Now()
				if peer == 0 {
					lastOfFirst = last
				}
				times <- last
				return true
			})
			start := time.Now()
			total, duration := p.Add(marked)
			p.Add(marked) // A repeated request does not hasten them.
			go p.Run(t.Context())
			var took time.Duration
			for range total {
				took = (<-times).Sub(start)
			}
			if took > duration || took < duration-peerInterval {
				t.Errorf("%d peers: the resets took %v, but %v was announced", peers, took, duration)
			}
		})
	}
}
