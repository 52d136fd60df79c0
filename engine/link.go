package engine

import (
	"sheaf/engine/thin"
	"sheaf/tunnel"
)

// laneBytes are what only a lane can tell of one direction: to its carrier all are alike.
type laneBytes struct {
	frames   uint64 // with packets
	reports  uint64 // frames without, and what the carrier adds to them
	repeated uint64 // frames on the stream that were in a datagram before
}

// carried is how frames crossed the link.
type carried struct {
	ways      [2]laneBytes // by tunnel.Direction
	datagrams DatagramStatus
}

func (c *carried) add(o carried) {
	for d, b := range o.ways {
		c.ways[d].frames += b.frames
		c.ways[d].reports += b.reports
		c.ways[d].repeated += b.repeated
	}
	c.datagrams.Sent += o.datagrams.Sent
	c.datagrams.Repeated += o.datagrams.Repeated
	c.datagrams.Losses += o.datagrams.Losses
}

// allCarried returns what the epoch and its datagrams have counted. mu is held.
func (e *epoch) allCarried() carried {
	c := e.carried
	if e.thin != nil {
		s := e.thin.Stats()
		c.datagrams = DatagramStatus{Sent: s.Datagrams, Repeated: s.Repeated, Losses: s.Losses}
		c.ways[tunnel.Sent].repeated, c.ways[tunnel.Received].repeated = s.BytesRepeated, s.BytesTwice
	}
	return c
}

// countFrame notes one of n bytes. mu is held.
func (e *epoch) countFrame(d tunnel.Direction, n int, packets, datagram bool) {
	if packets {
		e.carried.ways[d].frames += uint64(n)
		return
	}
	n += int(e.runner.overhead.Load())
	if datagram {
		n -= tunnel.QUIC.Overhead() - thin.Overhead + 1 // and has no length
	}
	e.carried.ways[d].reports += uint64(n)
}

// setLink puts together what a peer's carriers and its lanes have counted of one direction.
func setLink(t *Traffic, v tunnel.Volume, lanes laneBytes) {
	t.BytesWire, t.CarrierPackets = v.Bytes, v.Packets
	rest := v.Bytes
	take := func(n uint64) uint64 {
		n = min(n, rest) // lanes count what they write, which in an outage may never leave
		rest -= n
		return n
	}
	t.Link = LinkBytes{
		Handshakes:       take(v.Kinds[tunnel.Handshakes]),
		Keepalives:       take(v.Kinds[tunnel.Keepalives]),
		Acknowledgements: take(v.Kinds[tunnel.Acknowledgements] + lanes.reports),
		Retransmissions:  take(v.Kinds[tunnel.Retransmissions] + lanes.repeated),
		Frames:           take(lanes.frames),
		Headers:          take(v.Bytes),
	}
}
