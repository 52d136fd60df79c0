package schedule

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
)

// A Packet holds the facts about one packet that determine how long it may wait.
type Packet struct {
	ICMP, TCP bool
	Flags     uint8 // Flags, Seq and Ack are from the TCP header.
	Seq, Ack  seqnum.Value
	Len       int // Len is the length of the payload.

	Messages int     // Messages is the number of messages, or parts of them, in the payload.
	Classes  Classes // Classes holds the classes of the messages in the payload.
	Topic    uint16  // Topic is a hash of the first message's topic or type.

	// EndsInSecret is set if the payload ends inside a password or a token.
	EndsInSecret bool

	// Interactive is set if the flow is not known to be pub-sub, so that it may be an exchange.
	Interactive bool
	// OpaqueUDP is set for UDP that no parser reads.
	OpaqueUDP bool

	// Covered is the number of segments that a pure ACK acknowledges and no frame has acknowledged yet.
	Covered int
	// Expected is the number of flows that received the last such message, or that are due to
	// acknowledge. It is needed only for the first packet of a group.
	Expected int
}

// minFullSegment is the default MSS less the most TCP options (RFC 9293 section 3.7.1).
const minFullSegment = 536 - 40

// continued reports whether the packet is part of a longer write, whose rest is about to follow.
func (p *Packet) continued() bool {
	const psh = 0x08
	return p.EndsInSecret || (p.TCP && p.Flags&psh == 0 && p.Len >= minFullSegment)
}

// Classes is a set of message classes.
type Classes uint8

// With returns the set with c added.
func (s Classes) With(c parsers.Class) Classes { return s | 1<<c }

// A Flow is the Scheduler's state for one direction of a conversation. The caller keeps it with
// the flow, starting from the zero value. A time of zero means never.
type Flow struct {
	frame uint32 // frame is the number of the frame that acks refers to.
	acks  uint16 // acks counts the flow's acknowledgements in that frame.
	// pinged is set if the last payload was a ping, and the flow has not acknowledged a response.
	pinged bool
	// lonePing is set if no other flow is expected to ping soon after that ping.
	lonePing bool

	next         seqnum.Value // next follows the last byte that the flow has sent.
	lastAck      seqnum.Value // lastAck is the acknowledgement number of the last pure ACK.
	frameAck     seqnum.Value // frameAck is the value that lastAck had when the current frame began.
	keepaliveAck seqnum.Value // keepaliveAck is that of the last keepalive, or of its response's ACK.

	payloadAt    time.Duration // payloadAt is the time of the last payload.
	slack        time.Duration // slack is the delay that this payload tolerates, if it was a keepalive.
	ackMessageAt time.Duration // ackMessageAt is the time of the last message such as PUBACK.
	ackAt        time.Duration // ackAt is the time of the last such message or pure ACK.
	ackGap       time.Duration // ackGap is the interval that ended at ackAt.
	ackLimit     time.Duration // ackLimit is how long acknowledgements may wait, if the interval is steady.

	gaps    gapHistory
	pingGap [1]gapRecord
	sender  *sender // sender is nil unless the lane batches and the flow has sent a message.
}

// advance records a TCP segment, and reports whether it begins before the flow's next byte.
// Such a segment is a retransmission or, without payload, a keepalive probe.
func (f *Flow) advance(p *Packet) (old bool) {
	if f.next == 0 || p.Flags&parsers.FlagSYN != 0 {
		f.next = p.Seq
	}
	old = p.Seq.LessThan(f.next)
	if end := p.Seq.Add(seqnum.Size(p.Len)); f.next.LessThan(end) {
		f.next = end
	}
	return old
}
