package relay

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/internal/base/mqttpacket"
	"sheaf/netstack/internal/budget"
)

const (
	// quotaPeriod is a broker's second, with a margin for a path that delays some packets more than others.
	quotaPeriod = 1100 * time.Millisecond
	// A client counts as too fast for good if messages have waited without a break for overloadTime, and more than
	// overloadBytes or a full queue still wait.
	overloadTime  = 30 * time.Second
	overloadBytes = 64 << 10
)

// Pace returns an end that gives an MQTT broker at most rate messages in any second, because a managed broker drops
// further ones, even if it acknowledges them. A window or a backlog would otherwise deliver them together. A client that
// keeps to the quota itself is not delayed, and neither are other protocols, including MQTT inside WebSocket.
//
// The messages wait in a queue of up to [budget.Budget.Share] bytes. Pings and acknowledgements overtake them, so that
// no keepalive expires, but cannot do so while Send blocks at a full queue. If a client is too fast for good, its excess
// at QoS 0 is therefore sent at once, and the broker treats that as it would without the gateway.
func Pace(broker End, rate int, memory *budget.Budget) End { return newPacedEnd(broker, rate, memory) }

func newPacedEnd(broker End, rate int, memory *budget.Budget) *pacedEnd {
	e := &pacedEnd{End: broker, quota: quota{rate: rate}, memory: memory}
	e.shrunk.L = &e.mu
	return e
}

// A quota counts the messages of the last quotaPeriod.
type quota struct {
	rate   int
	sentAt []time.Time // sentAt has at most rate entries, oldest first.
}

// wait returns how long the next message must wait, so that a period has no more than the quota.
func (q *quota) wait(period time.Duration) time.Duration {
	if len(q.sentAt) < q.rate {
		return 0
	}
	return max(period-time.Since(q.sentAt[0]), 0)
}

// count records a message that is being sent.
func (q *quota) count() {
	for len(q.sentAt) == q.rate || (len(q.sentAt) > 0 && time.Since(q.sentAt[0]) >= quotaPeriod) {
		q.sentAt = q.sentAt[1:]
	}
	q.sentAt = append(q.sentAt, time.Now())
}

// A clientProtocol is what the client's bytes have turned out to be.
type clientProtocol uint8

const (
	notYetKnown clientProtocol = iota
	isMQTT
	isOther // The bytes have not begun with a CONNECT, or have had a malformed length since.
)

// A pacedEnd is the result of [Pace].
type pacedEnd struct {
	End
	memory *budget.Budget
	// charged is the length of held, for the callers that must not wait for a blocked write.
	charged atomic.Int64

	mu       sync.Mutex // mu guards the fields below, and is held during writes to End.
	shrunk   sync.Cond
	quota    quota
	protocol clientProtocol
	packets  mqttpacket.Framer
	// held is owned. Unless it is empty, it begins with a PUBLISH, and the broker has only whole packets.
	held []byte
	// heldSince is when held was last empty.
	heldSince time.Time
	// isHolding is set if the rest of the client's current packet belongs in held.
	isHolding bool
	timer     *time.Timer
	err       error // err is the first failure.
	// isFrozen is set once the held bytes are left to the gateway's next process.
	isFrozen bool
}

// Send implements [End]. It returns before the broker has the messages that wait, unless those fill the queue.
func (e *pacedEnd) Send(b []byte) error {
	e.mu.Lock()
	defer e.mu.Unlock()

	unsent := 0
	for at := 0; at < len(b); {
		n := e.follow(b[at:])
		if e.isHolding {
			e.write(b[unsent:at])
			e.hold(b[at : at+n])
			unsent = at + n
		}
		at += n
	}
	e.write(b[unsent:])

	e.release()
	for e.isFull() && !e.isFrozen {
		e.shrunk.Wait()
	}
	return e.err
}

// follow returns how many bytes of b belong to the client's current packet, and sets isHolding for them.
func (e *pacedEnd) follow(b []byte) int {
	t := mqttpacket.Type(b[0] >> 4)
	if e.protocol == notYetKnown && t == mqttpacket.CONNECT {
		e.protocol = isMQTT
	}

	begins := e.packets.AtBoundary()
	n, ok := 0, e.protocol == isMQTT
	if ok {
		n, ok = e.packets.Advance(b)
	}
	switch {
	case !ok:
		e.protocol = isOther
		e.isHolding = len(e.held) > 0
		return len(b)
	case !begins:
	case len(e.held) > 0:
		// No held message could be sent in the middle of another packet, so only a whole one overtakes.
		e.isHolding = !mayOvertake(t) || !e.packets.AtBoundary()
	case t == mqttpacket.PUBLISH && e.quota.wait(e.period()) > 0:
		e.isHolding = true
	case t == mqttpacket.PUBLISH:
		e.quota.count()
	}
	return n
}

// period returns the time in which the broker may get its quota. The margin applies only to a client that has lately had
// to wait, because it would make a steady client just below the quota fall ever further behind.
func (e *pacedEnd) period() time.Duration {
	if time.Since(e.heldSince) < overloadTime {
		return quotaPeriod
	}
	return time.Second
}

// mayOvertake reports whether a packet has no bearing on the messages that the broker has yet to get.
func mayOvertake(t mqttpacket.Type) bool {
	return t == mqttpacket.PINGREQ || (t >= mqttpacket.PUBACK && t <= mqttpacket.PUBCOMP)
}

func (e *pacedEnd) hold(b []byte) {
	if len(e.held) == 0 {
		e.heldSince = time.Now()
	}
	e.setHeld(append(e.held, b...))
}

// release sends the held packets that the quota permits, and sets the timer for the others.
func (e *pacedEnd) release() {
	if e.isFrozen {
		return
	}

	n := 0
	for n < len(e.held) && e.admit(e.held[n:]) {
		var packet mqttpacket.Framer
		size, ok := packet.Advance(e.held[n:])
		if !ok {
			size = len(e.held) - n
		}
		n += size
	}
	e.write(e.held[:n])
	e.setHeld(e.held[n:])

	switch {
	case len(e.held) == 0:
	case e.timer == nil:
		e.timer = time.AfterFunc(e.quota.wait(quotaPeriod), e.tick)
	default:
		e.timer.Reset(e.quota.wait(quotaPeriod))
	}
}

// admit reports whether the first of the held packets may be sent, and counts it if so.
func (e *pacedEnd) admit(held []byte) bool {
	if mqttpacket.Type(held[0]>>4) != mqttpacket.PUBLISH {
		return true
	}
	isOverloaded := int64(len(held)) > min(overloadBytes, e.memory.Share()) && time.Since(e.heldSince) >= overloadTime
	isExcess := isOverloaded && held[0]&mqttpacket.FlagsQoS == 0
	if e.quota.wait(quotaPeriod) > 0 && !isExcess {
		return false
	}
	e.quota.count()
	return true
}

func (e *pacedEnd) tick() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.release()
}

func (e *pacedEnd) isFull() bool { return int64(len(e.held)) > e.memory.Share() }

// setHeld replaces the held bytes. After a failure, none are kept.
func (e *pacedEnd) setHeld(held []byte) {
	if len(held) == 0 || e.err != nil {
		held = nil
		e.isHolding = false
	}
	e.held = held
	e.memory.Charge(int64(len(held)) - e.charged.Swap(int64(len(held))))
	e.shrunk.Broadcast()
}

func (e *pacedEnd) write(b []byte) {
	if len(b) > 0 && e.err == nil {
		e.err = e.End.Send(b)
	}
}

// awaitRelease waits until no bytes are held, and returns the failure that has discarded any.
// It also returns if the bytes are left to the next process.
func (e *pacedEnd) awaitRelease() (isLeft bool, _ error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.held) > 0 && !e.isFrozen {
		e.shrunk.Wait()
	}
	return len(e.held) > 0, e.err
}

// CloseWrite implements [End].
func (e *pacedEnd) CloseWrite() error {
	if isLeft, err := e.awaitRelease(); isLeft || err != nil {
		return err
	}
	return e.End.CloseWrite()
}

// Flush implements [End].
func (e *pacedEnd) Flush() {
	_, _ = e.awaitRelease() // The caller resets the connection in any case.
	e.End.Flush()
}

// Reset implements [End].
func (e *pacedEnd) Reset() {
	e.End.Reset() // That ends a write which holds mu.

	e.mu.Lock()
	defer e.mu.Unlock()
	e.err = net.ErrClosed
	e.setHeld(nil)
}

func (e *pacedEnd) backlog() Backlog {
	held := int(e.charged.Load()) // Bytes that move on meanwhile count twice, instead of not at all.
	b := e.End.backlog()
	b.Bytes += held
	return b
}
