package engine

import (
	"fmt"
	"runtime"
	"sync"
	"time"

	"sheaf/engine/packet/readbuf"
	"sheaf/engine/routing/peers"
	"sheaf/engine/wire"
	"sheaf/internal/base/lifecycle"
	"sheaf/internal/base/supersegment"
	"sheaf/netstack/tun"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// This file has the path of a super-segment that stays whole from one TUN interface to the other. Its segments share
// their addresses, ports and flags, so each stage decides once for all of them. Whenever a stage would not simply pass
// them on, the super-segment is split, and its segments take the ordinary path from there.

// splitters are shared by all peers, because few super-segments are being split at any time.
var splitters = sync.Pool{New: func() any { return new(supersegment.Splitter) }}

// withSegments passes the segments of a super-segment to use, which borrows them and may overwrite them.
func withSegments(whole supersegment.Packet, use func(segments [][]byte)) {
	s := splitters.Get().(*supersegment.Splitter)
	defer splitters.Put(s)
	use(s.Split(whole))
}

// runTUN is run for a TUN interface, which can also return super-segments.
func (o *outbound) runTUN(tun *tun.Interface) error {
	size := tun.BatchSize()
	bufs, free := readbuf.New(size, wire.MaxPacket)
	defer free()
	sizes := make([]int, size)
	packets := make([][]byte, size)
	wanted := o.wantsWhole

	for {
		n, whole, err := tun.ReadWhole(bufs, sizes, wanted)
		if err != nil {
			return fmt.Errorf("read packets: %w", err)
		}

		for i := range n {
			packets[i] = bufs[i][:sizes[i]]
		}
		if n > 0 {
			o.route(fromHost, packets[:n]...)
		}
		if whole.Bytes() != nil {
			o.routeWhole(whole)
		}
	}
}

// wantsWhole reports whether a super-segment from the host should stay whole. That is only a forecast of selectLane.
func (o *outbound) wantsWhole(whole supersegment.Packet) bool {
	var h ip.Header
	_ = h.Parse(whole.Bytes()) // A super-segment has valid headers.
	route := o.router.PeerRoute(h.Dst())
	return route != nil && route.NextHop != nil && route.NextHop.Lanes[o.classify(&h)].WantsWhole(whole)
}

// routeWhole is route for a super-segment from the host. Its checksums are correct, so the gateway's own stacks take it
// as one large segment.
func (o *outbound) routeWhole(whole supersegment.Packet) {
	o.mu.Lock()
	defer o.mu.Unlock()

	now := o.clock.Now()
	if l := o.selectLaneFor(now, fromHost, whole.Bytes(), uint64(whole.Count().Packets)); l != nil {
		l.EnqueueWhole(now, whole)
	}

	if len(o.hairpin) > 0 {
		o.hairpin = o.hairpin[:0]
		withSegments(whole, func(segments [][]byte) { _ = o.local.write(segments) }) // As in route, errors are drops.
	}
}

// deliverWhole is deliver for a super-segment, which is borrowed until it returns and may be translated in place.
func (in *inbound) deliverWhole(p *peers.Peer, class tunnel.Class, whole supersegment.Packet) {
	now := in.clock.Now()
	count := whole.Count()
	if !p.Meter.AdmitAll(now, class, count) {
		withSegments(whole, func(segments [][]byte) { in.deliver(p, class, segments) })
		return
	}

	p.PrefixMap.Load().Inbound(whole.Bytes())
	var h ip.Header
	_ = h.Parse(whole.Bytes()) // A super-segment has valid headers.
	if in.judge(now, p, &h) != packetPermitted {
		withSegments(whole, func(segments [][]byte) { in.write(now, p, in.detour.divert(now, p, in.filter(now, p, segments))) })
		return
	}

	in.noteAccepted(now, p, &h, count)
	if !in.local.takesWhole(&h) {
		withSegments(whole, func(segments [][]byte) { in.write(now, p, in.detour.divert(now, p, segments)) })
		return
	}
	if in.divertsFirstSegment(now, p, whole) {
		withSegments(whole, func(segments [][]byte) { in.write(now, p, in.detour.divert(now, p, segments[1:])) })
		return
	}

	if err := in.local.writeWhole(whole); err != nil && !lifecycle.IsClosed(err) {
		in.log.Warn("packets not delivered", "peer", p.Name, "packets", count.Packets, "err", err)
	}
	if in.contention.quantum(now, p) == sharedQuantum {
		runtime.Gosched() // One write is about as much work as a shared quantum of single packets.
	}
}

// divertsFirstSegment offers a super-segment's first segment to the stages that take their own connections out of the
// path. It reports whether one of them has consumed it.
func (in *inbound) divertsFirstSegment(now time.Duration, p *peers.Peer, whole supersegment.Packet) bool {
	s := splitters.Get().(*supersegment.Splitter)
	defer splitters.Put(s)
	return len(in.local.divert(in.detour.divert(now, p, s.First(whole)))) == 0
}

// takesWhole reports whether a packet that has passed divert is for a TUN interface that can take a super-segment.
func (l *localSide) takesWhole(h *ip.Header) bool {
	isForGuest := l.hasGuests() && l.guests.BehindRouter(h.Dst())
	isForTLSStack := l.tlsStack != nil && l.tlsStack.Accepts(h.Packet)
	return l.hasOffloads && !isForGuest && !isForTLSStack
}

// writeWhole writes a super-segment for which takesWhole has reported true.
func (l *localSide) writeWhole(whole supersegment.Packet) error {
	l.writeMu.RLock()
	defer l.writeMu.RUnlock()
	return l.tun.WriteWhole(whole)
}
