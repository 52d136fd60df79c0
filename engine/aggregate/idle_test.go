package aggregate

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// An idleHost is one end of an MQTT connection that only pings. It holds the next segment.
type idleHost struct {
	segment
	epoch uint32 // of its TSvals
}

func (h *idleHost) send(p *pair, now time.Duration, payload ...byte) {
	h.Flags, h.Payload, h.TSval = 0x10|uint8(b2i(payload != nil))<<3, payload, h.epoch+uint32(now/ms)
	p.add(b2i(h.Down), now, h.Packet())
	h.Seq += uint32(len(payload))
	h.ID++
}

// idleCost makes clients ping once a minute, each at its own phase, with hosts that respond at once. It returns
// the bytes per ping in the fifth minute, when frames travel as thin datagrams.
func idleCost(t *testing.T, phases []time.Duration) float64 {
	const carrier = 45
	p := newPair(t, Config{})
	p.late = true // comparing the ends after each frame takes too long
	hosts := make([][2]idleHost, len(phases))
	for i := range hosts {
		for d := range 2 {
			hosts[i][d] = idleHost{segment{Client: i, Down: d == 1, Seq: 1, Ack: 1, Window: 64}, uint32(1 + 7919*i + d<<20)}
		}
	}
	var awaited [2][]int // by direction: the clients whose payload is in the frame
	until := func(end time.Duration) {
		for {
			d := b2i(p.ends[1].Merger.Pending() > 0)
			now, _, ok := p.ends[d].Merger.Deadline()
			if !ok || now > end {
				return
			}
			p.flush(d, now)
			p.deliver(d)
			for _, i := range awaited[d] {
				from, to := &hosts[i][d], &hosts[i][1-d]
				to.Ack, to.TSecr = from.Seq, from.TSval
				if to.Down {
					to.send(p, now, 0xd0, 0)
					awaited[1] = append(awaited[1], i)
				} else {
					to.send(p, now)
				}
			}
			awaited[d] = nil
		}
	}
	for minute := time.Minute; minute <= 5*time.Minute; minute += time.Minute {
		until(minute + phases[0])
		p.bytes, p.count = [2]int{}, [2]int{}
		for i, phase := range phases {
			until(minute + phase)
			hosts[i][0].send(p, minute+phase, 0xc0, 0)
			awaited[0] = append(awaited[0], i)
		}
	}
	until(time.Hour)
	return float64(p.bytes[0]+p.bytes[1]+carrier*(p.count[0]+p.count[1])) / float64(len(phases))
}

// Pings cost no more than without the tunnel, even if no two of them can share a frame.
func TestIdleClientsNeverCostMore(t *testing.T) {
	const plain = 54 + 54 + 52
	for clients, most := range map[int]float64{1: plain, 10: plain, 100: plain, 1000: 0.4 * plain} {
		r := rand.New(rand.NewPCG(1, 1))
		var even, random []time.Duration
		for i := range time.Duration(clients) {
			even = append(even, i*time.Minute/time.Duration(clients))
			random = append(random, time.Duration(r.Int64N(int64(time.Minute))))
		}
		slices.Sort(random)
		a, b := idleCost(t, even), idleCost(t, random)
		t.Logf("%d clients: %.1f bytes a ping at even phases, %.1f at random ones", clients, a, b)
		if max(a, b) > most {
			t.Errorf("%d clients: more than %.0f", clients, most)
		}
	}
}
