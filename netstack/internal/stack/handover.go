package stack

import (
	"encoding/binary"
	"hash/maphash"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers/ip"
)

// Packets enter the stack in order, but each connection's bytes leave it through goroutines of their own, which
// overtake each other. That matters if two MQTT clients retain a value on one topic, because the broker keeps the value
// that it reads last. The later packet therefore enters only once the earlier one has been handed over: its connection's
// reader has taken the bytes, passed them on, and come back for more. That normally takes some microseconds.

const (
	// maxHandover is how long after its arrival a packet can hold up another.
	maxHandover = 20 * time.Millisecond
	// The input waits for at most 1/waitShare of the time, after a first maxWaitDebt.
	waitShare   = 20
	maxWaitDebt = 5 * maxHandover
	// recentRetained is how many retained messages are remembered. The readers have had time for older ones.
	recentRetained = 32
)

// A handover is the state of a connection's latest retained message.
type handover struct {
	isPending atomic.Bool
	// The lock of the stack's handovers guards these fields.
	end   seqnum.Value // end follows the message's last byte, which may be in a later packet.
	since time.Time    // since is when the handover began.
}

// handovers keeps the retained messages of a stack's clients in order. It is safe for concurrent use.
type handovers struct {
	seed maphash.Seed
	done chan struct{} // done has capacity 1, and gets a token after each handover.

	mu     sync.Mutex // mu guards the fields below. It is not held during a wait.
	recent [recentRetained]retainedMessage
	next   int
	// isWaiting is set while a call of admit waits. Meanwhile, other calls do not.
	isWaiting bool
	timer     *time.Timer
	paidAt    time.Time // paidAt is when the past waits are down to their share of the time.
}

// A retainedMessage is a recent message of a client. Its topic is a hash, or aliasedTopic.
type retainedMessage struct {
	topic uint64
	of    *handover
}

// aliasedTopic stands for a topic that only the client and the broker know. It may equal any other.
const aliasedTopic = 0

func (o *handovers) init() {
	o.seed = maphash.MakeSeed()
	o.done = make(chan struct{}, 1)
}

// admit returns when a packet may enter the stack. The packet is borrowed.
func (o *handovers) admit(h *ip.Header, table *accounts) {
	segment := header.TCP(h.Payload())
	if h.Proto != ip.TCP || h.Fragment == ip.Later || len(segment) < header.TCPMinimumSize {
		return
	}
	payload := segment[min(int(segment.DataOffset()), len(segment)):]

	var a *account
	var own *handover
	var lastEnd int
	for name, end := range retainedTopics(payload) {
		if own == nil {
			a = table.find(flowOf(h))
			if a == nil || a.isDialled {
				return
			}
			own = a.beginHandovers()
		}
		topic := uint64(aliasedTopic)
		if len(name) > 0 {
			topic = maphash.Bytes(o.seed, name)
		}
		o.follow(retainedMessage{topic, own})
		lastEnd = end
	}
	if own != nil {
		o.expect(own, seqnum.Value(segment.SequenceNumber()).Add(seqnum.Size(lastEnd)), a.isReaderIdle.Load())
	}
}

// follow waits for the handovers that must precede a message, and then remembers it.
func (o *handovers) follow(m retainedMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.recent {
		earlier := o.recent[i]
		mayShareTopic := earlier.topic == m.topic || earlier.topic == aliasedTopic || m.topic == aliasedTopic
		if earlier.of != nil && earlier.of != m.of && mayShareTopic {
			o.await(earlier.of)
		}
	}
	o.recent[o.next] = m
	o.next = (o.next + 1) % len(o.recent)
}

// await waits for a handover, unless it is overdue or the input has waited too much. The caller holds mu.
func (o *handovers) await(h *handover) {
	for h.isPending.Load() && !o.isWaiting {
		began := time.Now()
		left := h.since.Add(maxHandover).Sub(began)
		if left <= 0 || o.paidAt.Sub(began) >= waitShare*maxWaitDebt {
			return
		}

		o.sleep(left)
		if o.paidAt.Before(began) {
			o.paidAt = began
		}
		o.paidAt = o.paidAt.Add(waitShare * time.Since(began))
	}
}

// sleep releases mu until the next handover, or for at most d.
func (o *handovers) sleep(d time.Duration) {
	if o.timer == nil {
		o.timer = time.NewTimer(d)
	} else {
		o.timer.Reset(d)
	}
	o.isWaiting = true
	o.mu.Unlock()

	select {
	case <-o.done:
	case <-o.timer.C:
	}

	o.mu.Lock()
	o.isWaiting = false
	o.timer.Stop()
}

// expect records that a connection is about to get a packet with a retained message. A busy reader that has yet to take
// an earlier one keeps that one's time, so that nobody waits for a slow reader twice. An idle reader is not slow:
// the earlier packet has brought it nothing, because that was repeated, dropped, or behind a lost one.
func (o *handovers) expect(h *handover, end seqnum.Value, isReaderIdle bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h.end = end
	if wasPending := h.isPending.Swap(true); !wasPending || isReaderIdle {
		h.since = time.Now()
	}
}

// readerIsIdle is called when a connection's reader has found nothing to read.
func (o *handovers) readerIsIdle(a *account) {
	h := a.handover.Load()
	if h == nil || !h.isPending.Load() {
		return
	}
	_, next := a.positions()
	if a.hasUnread() {
		return // Those bytes have just arrived, and the reader will be back after them.
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	if h.end.LessThanEq(seqnum.Value(next)) {
		o.finish(h)
	}
}

// readerHasEnded is called when a connection's reader will take no more bytes.
func (o *handovers) readerHasEnded(a *account) {
	if h := a.handover.Load(); h != nil {
		o.finish(h)
	}
}

func (o *handovers) finish(h *handover) {
	h.isPending.Store(false)
	select {
	case o.done <- struct{}{}:
	default:
	}
}

// beginHandovers returns the connection's handover, which only a connection with retained messages has.
func (a *account) beginHandovers() *handover {
	if a.handover.Load() == nil {
		a.handover.CompareAndSwap(nil, new(handover))
	}
	return a.handover.Load()
}

// retainedTopics yields the topics of the retained messages in a payload that begins with an MQTT packet (MQTT 5.0
// sections 2.1 and 3.3). Each comes with the offset of its message's end, which may lie beyond the payload. The topic
// is empty if the message has only an alias. Other bytes can look like such a message by chance, which at worst
// causes a wait.
func retainedTopics(payload []byte) iter.Seq2[[]byte, int] {
	const (
		maskRetainedPublish = 0xf1
		retainedPublish     = 0x31
		firstType           = 0x10
	)
	return func(yield func([]byte, int) bool) {
		b := payload
		for len(b) > 0 && b[0] >= firstType {
			length, n, err := mqttpacket.ParseVarint(b[1:])
			if err != nil {
				return
			}
			rest := b[1+n:]
			body := rest[:min(length, len(rest))]
			if b[0]&maskRetainedPublish == retainedPublish && len(body) >= 2 {
				end := 2 + int(binary.BigEndian.Uint16(body))
				if end > len(body) || !yield(body[2:end], len(payload)-len(rest)+length) {
					return
				}
			}
			b = rest[len(body):]
		}
	}
}
