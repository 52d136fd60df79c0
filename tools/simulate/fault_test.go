//go:build linux

package simulate

import (
	"fmt"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A fault is one occurrence of a kind of fault.
type fault struct {
	*kind
	at, length time.Duration
	site       int     // site is the affected one, unless the kind affects both.
	strength   float64 // strength is above 0 and at most 1.
}

func (f fault) String() string {
	return fmt.Sprintf("%s (site %d, strength %.2f) at %v for %v", f.name, f.site, f.strength, f.at, f.length)
}

// A kind describes how a fault acts, and what the gateways may do in response.
type kind struct {
	name      string
	mild      bool   // The fault must not end an epoch.
	lossy     bool   // Any packet may be lost.
	cuts      bool   // No traffic needs to pass while the fault lasts.
	blocks    string // blocks names the transport that the fault blocks.
	process   bool   // The fault affects a gateway's process. Only one such fault runs at a time.
	outage    bool   // Packets expire in the queues even if the connection is kept.
	avoided   bool   // The gateways send nothing that the fault affects.
	exactOnly bool   // The fault needs the seeded runtime.

	packet func(*fault, *transit) (struck bool) // packet, if set, is applied to each packet.
	begin  func(*fault, *site) (end func())     // Otherwise begin runs once. Its result may be nil.
}

// available reports whether the current runtime can simulate the fault.
func (k *kind) available() bool { return exact || !k.exactOnly }

// narrowest is the smallest path MTU, which is the minimum for IPv6.
const narrowest = 1280

var kinds = []*kind{
	{name: "loss", lossy: true, packet: func(f *fault, t *transit) bool { return t.drop(f.chance(t, 0.05)) }},
	{name: "bursts", lossy: true, packet: func(f *fault, t *transit) bool {
		const every = 2718 * time.Millisecond // This period is no multiple of any timer.
		return t.drop((t.from.site.w.now()-f.at)%every < f.scale(300*time.Millisecond))
	}},
	{name: "heavy-loss", cuts: true, packet: func(f *fault, t *transit) bool { return t.drop(f.chance(t, 0.5)) }},
	{name: "reordering", mild: true, packet: func(f *fault, t *transit) bool {
		struck := f.chance(t, 0.25)
		if struck {
			t.delay += t.upTo(50 * time.Millisecond)
		}
		return struck
	}},
	{name: "duplication", mild: true, packet: func(f *fault, t *transit) bool {
		struck := f.chance(t, 0.25)
		if struck {
			t.copies++
		}
		return struck
	}},
	{name: "jitter", mild: true, packet: func(f *fault, t *transit) bool {
		now := t.from.site.w.now()
		t.from.jammed = max(t.from.jammed+1, now+t.upTo(f.scale(100*time.Millisecond)))
		t.delay += t.from.jammed - now
		return true
	}},
	{name: "corruption", lossy: true, packet: func(f *fault, t *transit) bool { return f.chance(t, 0.05) && t.flip() }},
	{name: "corruption-past-checksum", cuts: true, packet: func(f *fault, t *transit) bool { return f.chance(t, 0.05) && t.swap() }},
	{name: "blackout", outage: true, cuts: true, packet: func(_ *fault, t *transit) bool { return t.drop(true) }},
	{name: "blackout-one-way", outage: true, cuts: true, packet: func(f *fault, t *transit) bool { return t.drop(t.from.site.number == f.site) }},
	{name: "address-change", begin: func(_ *fault, s *site) func() {
		caller := s.uplink
		if s.isHub {
			caller = s.other().uplink
		}
		s.w.locked(func() { caller.outer = caller.outer.Next() })
		return nil
	}},
	{name: "path-mtu", avoided: true, packet: func(f *fault, t *transit) bool {
		if t.size() > f.mtu() {
			t.from.reportMTULocked(t, f.mtu())
		}
		return t.drop(t.size() > f.mtu())
	}},
	{name: "path-mtu-silent", avoided: true, packet: func(f *fault, t *transit) bool { return t.drop(t.size() > f.mtu()) }},
	{name: "udp-blocked", blocks: "quic", packet: func(_ *fault, t *transit) bool { return t.drop(!t.tcp) }},
	{name: "tcp-blocked", blocks: "tls", packet: func(_ *fault, t *transit) bool { return t.drop(t.tcp) }},
	{name: "datagrams-blocked", mild: true, packet: func(_ *fault, t *transit) bool { return t.drop(t.thin()) }},
	{name: "datagrams-mangled", mild: true, packet: func(f *fault, t *transit) bool {
		struck := t.thin() && f.chance(t, 0.3)
		if struck { // The packet is lost, delayed, or delayed and duplicated.
			t.copies, t.delay = t.from.random.IntN(3), t.delay+t.upTo(500*time.Millisecond)
		}
		return struck
	}},
	{name: "kill", cuts: true, process: true, begin: func(_ *fault, s *site) func() {
		s.stop(true)
		return s.start
	}},
	{name: "kill-both", cuts: true, process: true, begin: func(_ *fault, s *site) func() {
		s.stop(true)
		s.other().stop(true)
		return func() {
			s.start()
			s.other().start()
		}
	}},
	{name: "restart", cuts: true, process: true, begin: func(_ *fault, s *site) func() {
		s.stop(false)
		return s.start
	}},
	{name: "sigstop", outage: true, exactOnly: true, cuts: true, process: true, begin: func(_ *fault, s *site) func() {
		sched.stop(s.pid(), true)
		return func() { sched.stop(s.pid(), false) }
	}},
	{name: "slow-reader", mild: true, begin: func(f *fault, s *site) func() {
		s.w.locked(func() { s.w.unread = f.at + f.length })
		return nil
	}},
	{name: "clock-jump", exactOnly: true, mild: true, begin: func(f *fault, s *site) func() {
		by := int64(f.scale(20 * 365 * 24 * time.Hour))
		sched.jump(s.pid(), by)
		sched.jump(s.other().pid(), -by)
		return func() {
			sched.jump(s.pid(), -by)
			sched.jump(s.other().pid(), by)
		}
	}},
}

func (f *fault) chance(t *transit, most float64) bool {
	return t.from.random.Float64() < most*f.strength
}
func (f *fault) scale(most time.Duration) time.Duration {
	return time.Duration(float64(most) * f.strength)
}
func (f *fault) mtu() int { return narrowest + int(120*(1-f.strength)) }

// upTo returns a random duration below limit.
func (t *transit) upTo(limit time.Duration) time.Duration {
	return time.Duration(t.from.random.Int64N(int64(limit)))
}

// thin recognises a thin datagram by its first byte (SPEC.md 11.1).
func (t *transit) thin() bool {
	return !t.tcp && (t.data[0] < 0x20 || t.data[0] >= 0x28 && t.data[0] < 0x40)
}

func (t *transit) drop(lost bool) bool {
	if lost {
		t.copies = 0
	}
	return lost
}

// flip inverts one bit. TCP's checksum detects that, but UDP has no checksum here.
func (t *transit) flip() bool {
	b := t.data
	if t.tcp {
		b = networkHeader(b).Payload()
	}
	b[t.from.random.IntN(len(b))] ^= 1 << t.from.random.IntN(8)
	return true
}

// swap exchanges two bytes of the payload in a way that the checksum does not detect (RFC 1071).
func (t *transit) swap() bool {
	b := t.data
	if t.tcp {
		segment := header.TCP(networkHeader(b).Payload())
		b = segment[min(int(segment.DataOffset()), len(segment)):]
	}
	if len(b) < 3 {
		return false
	}
	i := t.from.random.IntN(len(b) - 2)
	b[i], b[i+2] = b[i+2], b[i]
	return true
}
