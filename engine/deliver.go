package engine

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// refusals are Refusals that are being counted.
type refusals struct{ source, reach, rate atomic.Uint64 }

func (r *refusals) load() Refusals {
	return Refusals{Source: r.source.Load(), Reach: r.reach.Load(), Rate: r.rate.Load()}
}

// turn is how many packets a peer hands out before another one may: the thousands of a full
// frame keep a device busy for many milliseconds. It is what a device takes in one batch.
const turn = 128

// sharedTurn takes its place for a second after two peers have handed out packets. One that a
// host answers takes 20 us: behind full turns of a flood, another peer's ping took 7 ms longer.
const sharedTurn = 16

// turns note who hands out packets.
type turns struct {
	last  atomic.Pointer[peer]
	until atomic.Int64 // they are shared, by the gateway's clock
}

// length returns that of a peer's turns now.
func (t *turns) length(now time.Duration, p *peer) int {
	if last := t.last.Swap(p); last != p && last != nil {
		t.until.Store(int64(now + time.Second))
	}
	if int64(now) < t.until.Load() {
		return sharedTurn
	}
	return turn
}

// deliver hands out what a peer sent on a lane, borrowed for the call, as far as it is
// within its rate, from what lies behind it, and to what it may reach.
func (g *Gateway) deliver(p *peer, class tunnel.Class, packets [][]byte) {
	now := time.Since(g.since)
	n := p.meter.Admit(now, class, packets)
	if over := len(packets) - n; over > 0 {
		p.refused.rate.Add(uint64(over))
		g.log.Warn("packets refused: more than the peer's rate", "peer", p.name, "lane", class, "packets", over)
	}
	length := g.turns.length(now, p)
	for some := range slices.Chunk(g.filter(now, p, packets[:n]), length) {
		if err := g.handOut(some); err != nil && !closed(err) {
			g.log.Warn("packets not delivered", "peer", p.name, "packets", len(some), "err", err)
		}
		if len(some) == sharedTurn {
			runtime.Gosched() // or this goroutine has the port again before one that waits has woken
		}
	}
}

// filter returns the packets whose addresses are a peer's to use, in order and in the memory
// of packets. It counts the others, and logs the first of them.
func (g *Gateway) filter(now time.Duration, p *peer, packets [][]byte) [][]byte {
	var h ip.Header
	keep := packets[:0]
	for i, b := range packets {
		_ = h.Parse(b) // whatever follows the addresses is carried
		var why, key string
		switch {
		case h.Version == 0, g.guests.spoofs(&h), g.router.holder(h.Src()).peer != p && !g.router.reports(p, b):
			p.refused.source.Add(1)
			why, key = "packet refused: from outside the peer's allowed", "allowed"
		case !g.reaches(now, p, &h):
			p.refused.reach.Add(1)
			why, key = "packet refused: to outside the peer's reach", "reach"
		default:
			p.symptoms.see(now, tunnel.Received, &h)
			keep = append(keep, b)
			p.devices.count(clientOf(&h, h.Dst()), len(b))
			continue
		}
		if len(keep) == i {
			p.symptoms.refuse(now, RefusedPacket{Key: key, From: h.Src(), To: h.Dst()})
			_, port := h.Ports()
			g.log.Warn(why, "peer", p.name, "from", h.Src(), "to", h.Dst(), "port", port)
		}
	}
	return keep
}
