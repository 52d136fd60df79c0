package replay

import (
	"bytes"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/parsers/ip"
)

// In a capture, a reply follows its request almost at once. Behind gateways, the reply exists only once
// the request has crossed the link. A ping, its response and the ACK for that therefore need three
// frames, however long each may wait. For sparse traffic, that is most of the cost.
//
// An exchange is the first maxExchange packets of a conversation after a pause of minPause. Replay
// holds such a packet back while payload in the other direction waits for its frame. In a busy
// conversation, replies cannot be matched with requests, so nothing is held.
type exchange struct {
	last    time.Duration // last is the time of the last packet.
	packets int
	held    []captured

	// These arrays are indexed by Direction.
	asking  [2]bool          // asking is set while payload waits for its frame.
	since   [2]time.Duration // since is when the oldest waiting packet arrived.
	senders [2]tcpSender
}

const (
	maxExchange = 8
	minPause    = 250 * time.Millisecond
)

// A captured is one packet of the capture.
type captured struct {
	flow   *flow
	number int
	packet []byte // packet is owned while it is held, and borrowed otherwise.
}

// holds reports whether a flow's packets must wait for the other direction. Responses to a batch
// wait in their Merger instead (see deadline), so that they do not block its further messages.
func (r *Replay) holds(f *flow) bool {
	x := &f.of.exchange
	return x.packets <= maxExchange && x.asking[1-f.dir] && !r.endOf(f).peer.codec.Merger.Batching()
}

// deadline returns when an end's frame is due. Hosts cannot acknowledge a batch before it
// has crossed, so their responses are not due until then.
func (r *Replay) deadline(e *end) (time.Duration, aggregate.Reason) {
	at, why := e.core.FrameDue()
	own := &e.codec.Merger
	other := &e.peer.codec.Merger
	batchWaits := other.Batching() && !other.OnlyResponses()
	if batchWaits && own.OnlyResponses() && why != aggregate.FlushFull {
		at = never
	}
	if ack := e.core.AckDue(); ack < at {
		return ack, aggregate.FlushAck
	}
	return max(at, r.last), why
}

// hold keeps a copy of a packet that must wait for the other direction, and reports whether it has.
func (r *Replay) hold(at time.Duration, c captured) bool {
	x := &c.flow.of.exchange
	if at-x.last >= minPause && len(x.held) == 0 {
		x.packets = 0
	}
	x.last = at
	x.packets++
	if len(x.held) == 0 && !r.holds(c.flow) {
		return false
	}
	c.packet = bytes.Clone(c.packet)
	x.held = append(x.held, c)
	r.ready = append(r.ready, x) // The exchange may now exceed maxExchange.
	return true
}

// ask records that a packet begins to wait for its frame.
func (r *Replay) ask(at time.Duration, c captured) {
	x := &c.flow.of.exchange
	d := c.flow.dir
	if c.flow.first == 0 {
		x.since[d] = at
	}
	inExchange := r.cfg.Link != nil && x.packets <= maxExchange
	if !inExchange || !r.parsePayload(c.packet) {
		return
	}
	if r.seg.Key.Proto == ip.TCP && r.seg.Seq == x.senders[d].seq {
		r.resent.captured++
	}
	x.asking[d] = true
	x.senders[d].seq = r.seg.Seq
}

// crossed records that the packets in an end's sentLog have crossed the link. It returns how many
// retransmissions the hosts would have sent while those packets waited. It also reports whether the
// frame holds only an acknowledgement, and one that has not waited long.
func (r *Replay) crossed(from *end) (copies uint64, lone bool) {
	d := from.dir
	for i, e := range from.sentLog.entries {
		x := &e.flow.of.exchange
		waited := r.now - x.since[d]
		if !from.codec.Merger.Asks() {
			waited = min(waited, r.now-from.peer.batchEnd)
		}
		lone = i == 0 && !x.asking[d] && waited < minTimeout
		copies += x.senders[1-d].answered(waited)
		if x.asking[d] && e.flow.key.Proto == ip.TCP {
			x.senders[d].awaits = true
			x.senders[d].waited = waited
		}
		x.asking[d] = false
		if len(x.held) > 0 {
			r.ready = append(r.ready, x)
		}
	}
	return copies, lone
}

// release gives the gateways the packets that no longer need to be held.
func (r *Replay) release() (err error) {
	for len(r.ready) > 0 && err == nil {
		x := r.ready[0]
		if len(x.held) == 0 || r.holds(x.held[0].flow) {
			r.ready = r.ready[1:]
			continue
		}
		c := x.held[0]
		r.now = max(r.now, r.last)
		e := r.endOf(c.flow)
		if at, why := e.core.FrameDue(); at != never && why == aggregate.FlushFull {
			err = r.flush(e, why)
			continue
		}
		x.held[0] = captured{}
		x.held = x.held[1:]
		err = r.merge(r.now, c)
	}
	return err
}
