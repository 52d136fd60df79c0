//go:build linux

package simulate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"
)

// A hostState is a stage in the life of a beatHost.
type hostState int

const (
	loggingIn hostState = iota
	serving
	leaving // The client has said goodbye, or the server has read that. The host only reads.
	hasEnded
)

// A beatHost is the program at one end of a connection. The trial's mutex guards it, and the methods whose names end
// in Locked need that.
type beatHost struct {
	*beatConn
	hostTimers
	role   role
	state  hostState
	socket *beatSocket
	ctx    context.Context // ctx is cancelled when the host stops serving.
	cancel func()
	writes chan func() error

	unread    []beatUnit // unread holds what the other host has yet to read, apart from beats and answers.
	published int
	received  int
	pings     [beatLayers][]*openPing

	loginAt, sentAt, heardAt time.Duration
	askedAt                  time.Duration // askedAt is when the host has last read something other than an answer.
	beatAt                   [beatLayers]time.Duration

	// grace is added to the host's timeouts. margin is the least time that has been left of any of them. It is negative
	// if the host has only just escaped an outage that is longer than a timeout.
	grace, margin time.Duration
	failure       error // failure is nil unless the host has ended in a way that it has not planned.
	endedAt       time.Duration
}

// maxQueuedWrites is more than a host can queue during the longest outage.
const maxQueuedWrites = 1 << 13

// A beatUnit is a part of a message, a reply or a goodbye.
type beatUnit struct {
	bytes     string
	message   *beatMessage // message is set if the unit completes one.
	continues bool         // continues is set if an earlier unit has begun the message.
}

// An openPing awaits its answer.
type openPing struct {
	payload    string
	due        time.Duration
	published  int // published counts the messages that precede it.
	isAnswered bool
}

var (
	errSilence    = errors.New("the other host has been silent for too long")
	errUnanswered = errors.New("a ping was not answered in time")
)

func (h *beatHost) peer() *beatHost { return h.hosts[h.role.other()] }

// serve runs the host on a socket that has logged in, and returns when it has ended.
func (h *beatHost) serve(socket *beatSocket) {
	h.locked(func() {
		now := h.w.now()
		h.state = serving
		h.socket = socket
		h.writes = make(chan func() error, maxQueuedWrites)
		h.loginAt, h.sentAt = now, now
		h.heardAt, h.askedAt = now, now
		h.beatAt = [beatLayers]time.Duration{now, now}
		h.ctx, h.cancel = context.WithCancel(h.w.ctx)
	})
	socket.heard = func() { h.locked(h.hearLocked) }
	socket.control = h.takeControlFrame
	go h.write()
	go h.publish()
	go h.watchSilence()
	for layer := range beatLayers {
		go h.beat(layer)
	}

	var err error
	for err == nil {
		err = h.readUnit()
	}
	h.locked(func() {
		if err == io.EOF && h.peer().state >= leaving && h.peer().failure == nil {
			err = nil
		}
		h.endLocked(err)
	})
}

// write writes the queue to the socket. It leaves errors to the reader.
func (h *beatHost) write() {
	for {
		select {
		case write := <-h.writes:
			if write() != nil {
				return
			}
		case <-h.w.ctx.Done():
			return
		}
	}
}

func (h *beatHost) queueLocked(pause time.Duration, parts ...string) {
	h.writes <- func() error { return h.socket.write(pause, parts...) }
}

// sendLocked sends a unit of the protocol in one piece, unless the host has stopped serving.
func (h *beatHost) sendLocked(unit string) {
	if h.state == serving {
		h.sentAt = h.w.now()
		h.queueLocked(0, h.socket.frames(unit))
	}
}

func (h *beatHost) sendControlLocked(opcode byte, payload string) {
	if h.state == serving {
		h.queueLocked(0, h.socket.frame(flagFin|opcode, payload))
	}
}

// await sleeps until the time that due returns, which may move to a later one. It then calls f with the mutex held,
// and reports true. It reports false if the host stops serving first.
func (h *beatHost) await(due func() time.Duration, f func()) (hasCalled bool) {
	for left := time.Duration(0); !hasCalled && sleep(h.ctx, left); {
		h.locked(func() {
			left = due() - h.w.now()
			hasCalled = left <= 0 && h.state == serving
			if hasCalled {
				f()
			}
		})
	}
	return hasCalled
}

// publish sends the host's messages.
func (h *beatHost) publish() {
	traffic := &h.Traffic[h.role]
	random := rand.New(rand.NewPCG(h.Seed, uint64(2*h.number)+uint64(h.role)))
	end := min(h.Begin+traffic.Until, h.End)
	for at := h.Begin + traffic.First; traffic.Every > 0 && at < end; at += traffic.nextGap(random) {
		h.await(func() time.Duration { return at }, func() {
			for range max(1, traffic.Burst) {
				h.publishLocked(traffic, random)
			}
		})
		if traffic.Flushes {
			h.await(func() time.Duration { return at + traffic.FlushAfter }, h.flushLocked)
		}
	}
}

// publishLocked sends a message whose payload contains what looks like beats.
func (h *beatHost) publishLocked(traffic *beatTraffic, random *rand.Rand) {
	p := h.library().protocol
	var payload strings.Builder
	fmt.Fprintf(&payload, "{\"level\":%d}%s%s\x89\x80", random.IntN(1000), p.beat, p.answer)
	for payload.Len() < traffic.Size {
		payload.WriteByte(byte('a' + random.IntN(26)))
	}
	m := &beatMessage{from: h.role, seq: h.published, isConfirmed: traffic.IsConfirmed, inFragments: traffic.InFragments, payload: payload.String()}
	units := p.message(*m)
	for i, unit := range units {
		h.unread = append(h.unread, beatUnit{bytes: unit, continues: i > 0})
	}
	h.unread[len(h.unread)-1].message = m

	h.published++
	h.sentAt = h.w.now()
	h.queueLocked(traffic.Pause, h.socket.halves(units, traffic.InFragments)...)
}

// flushLocked sends a ping whose answer confirms the earlier messages, if the connection has such pings.
func (h *beatHost) flushLocked() {
	const flushTimeout = 10 * sec // That is the default of nats.go.
	switch p := h.library().protocol; {
	case p.isBarrier:
		h.pingLocked(protocolLayer, flushTimeout)
	case p.opcode != 0:
		h.pingLocked(webSocketLayer, flushTimeout)
	}
}

// serverLead is how long before the end of the login a server starts its periodic timer. Without it, each beat would
// leave just as the opposite one arrives, and would carry its ACK. The hosts of a real network send such ACKs alone.
const serverLead = 250 * ms

// beat sends the regular beats of a layer.
func (h *beatHost) beat(layer beatLayer) {
	timer := h.beats[layer]
	firstTick := h.loginAt - onlyIf(h.role == serverRole, serverLead)
	due := func() time.Duration {
		since := [...]time.Duration{byWrite: h.sentAt, byRequest: h.askedAt, byBoth: min(h.sentAt, h.heardAt)}[timer.reset]
		at := max(since, h.beatAt[layer]) + timer.every
		if timer.tick > 0 {
			at = firstTick + (at - firstTick + timer.tick - 1).Truncate(timer.tick)
		}
		return at
	}
	send := func() {
		h.beatAt[layer] = h.w.now()
		if timer.answerWithin > 0 {
			h.pingLocked(layer, timer.answerWithin)
		} else {
			h.sendLocked(h.library().protocol.beat)
		}
	}
	for isServing := timer.every > 0; isServing; {
		isServing = h.await(due, send)
	}
}

func (h *beatHost) pingLocked(layer beatLayer, answerWithin time.Duration) {
	ping := &openPing{due: h.w.now() + answerWithin, published: h.published}
	if h.beats[layer].hasPayload {
		ping.payload = fmt.Sprint(h.w.now().Milliseconds())
	}
	h.pings[layer] = append(h.pings[layer], ping)
	if layer == webSocketLayer {
		h.sendControlLocked(opPing, ping.payload)
	} else {
		h.sendLocked(h.library().protocol.beat)
	}
	go h.await(func() time.Duration { return ping.due + h.grace }, func() {
		if !ping.isAnswered {
			h.endLocked(errUnanswered)
		}
	})
}

func (h *beatHost) watchSilence() {
	if h.silenceLimit > 0 {
		h.await(func() time.Duration { return h.heardAt + h.silenceLimit + h.grace }, func() { h.endLocked(errSilence) })
	}
}

func (h *beatHost) hearLocked() {
	if h.silenceLimit > 0 && h.state == serving {
		h.margin = min(h.margin, h.heardAt+h.silenceLimit-h.latestArrival(h.w.now()))
	}
	h.heardAt = h.w.now()
}

// readUnit reads a beat, an answer, or the next unit that the other host has sent.
func (h *beatHost) readUnit() error {
	if _, err := h.socket.reader.Peek(1); err != nil {
		return err
	}
	p, peer := h.library().protocol, h.peer()
	var next beatUnit
	h.locked(func() {
		if len(peer.unread) > 0 {
			next = peer.unread[0]
		}
	})
	got, err := h.socket.readOneOf(p.beat, p.answer, next.bytes)
	if err != nil {
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.w.note("client %d: the %v reads %.20q", h.number, h.role, got)
	switch {
	case h.state == hasEnded:
		return io.EOF
	case h.hasReadGoodbye():
		return fmt.Errorf("%w: %q follows the goodbye", errCorrupted, got)
	case next.continues && got != next.bytes: // The hosts write a message's units in a row.
		return fmt.Errorf("%w: %q comes inside a message", errCorrupted, got)
	case got == p.answer:
		return h.takeAnswerLocked(protocolLayer, "")
	case got == p.beat:
		return h.takeBeatLocked()
	}
	peer.unread = peer.unread[1:]
	h.takeUnitLocked(next)
	return nil
}

func (h *beatHost) hasReadGoodbye() bool { return h.role == serverRole && h.state == leaving }

func (h *beatHost) takeBeatLocked() error {
	if h.peer().beats[protocolLayer].every == 0 {
		return fmt.Errorf("%w: the other host sends no beats", errCorrupted)
	}
	h.askedAt = h.w.now()
	if answer := h.library().protocol.answer; answer != "" {
		h.sendLocked(answer)
	}
	return nil
}

func (h *beatHost) takeUnitLocked(unit beatUnit) {
	p := h.library().protocol
	h.askedAt = h.w.now()
	if unit.bytes == p.bye {
		h.leaveLocked()
	}
	if unit.message == nil {
		return
	}
	h.received++
	if unit.message.isConfirmed {
		h.sendUnitLocked(p.reply(*unit.message))
	}
}

// sendUnitLocked sends a reply or a goodbye.
func (h *beatHost) sendUnitLocked(bytes string) {
	if h.state == serving {
		h.unread = append(h.unread, beatUnit{bytes: bytes})
		h.sendLocked(bytes)
	}
}

func (h *beatHost) takeControlFrame(opcode byte, payload string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.w.note("client %d: the %v reads the control frame %d with %q", h.number, h.role, opcode, payload)
	switch {
	case h.state == hasEnded:
		return io.EOF
	case opcode == opPong:
		return h.takeAnswerLocked(webSocketLayer, payload)
	case opcode == opPing && payload != "" && !h.peer().beats[webSocketLayer].hasPayload:
		return fmt.Errorf("%w: a ping has the payload %q, but the other host's are empty", errCorrupted, payload)
	case opcode == opPing:
		h.sendControlLocked(opPong, payload)
		return nil
	}
	return fmt.Errorf("%w: no host has sent a close", errCorrupted)
}

// takeAnswerLocked matches an answer with the oldest open ping, and checks what the host concludes from it.
func (h *beatHost) takeAnswerLocked(layer beatLayer, payload string) error {
	if len(h.pings[layer]) == 0 || h.pings[layer][0].payload != payload {
		return fmt.Errorf("%w: the answer %q belongs to no ping", errCorrupted, payload)
	}
	ping := h.pings[layer][0]
	ping.isAnswered = true
	h.pings[layer] = h.pings[layer][1:]
	if h.state == serving {
		h.margin = min(h.margin, ping.due-h.latestArrival(h.w.now()))
	}
	isBarrier := layer == webSocketLayer || h.library().protocol.isBarrier
	if arrived := h.peer().received; isBarrier && arrived < ping.published {
		h.w.find(falseConfirmation, "%v: a pong confirms %d messages of the %v, but %d have arrived", h.beatConn, ping.published, h.role, arrived)
	}
	return nil
}

// sayGoodbyeLocked ends the client's session. It waits for linger before it closes its direction.
func (h *beatHost) sayGoodbyeLocked(linger time.Duration) {
	if h.state != serving {
		return
	}
	if bye := h.library().protocol.bye; bye != "" {
		h.sendUnitLocked(bye)
		h.writes <- func() error {
			sleep(h.w.ctx, linger)
			return nil
		}
	}
	h.writes <- h.socket.closeWrite
	h.leaveLocked()
}

func (h *beatHost) leaveLocked() {
	h.state = leaving
	h.cancel()
}

// stopLocked ends the program and leaves its socket open. It reports whether the program was still running.
func (h *beatHost) stopLocked(failure error) bool {
	if h.state == hasEnded {
		return false
	}
	h.w.note("client %d: the %v ends: %v", h.number, h.role, failure)
	h.state = hasEnded
	h.failure = failure
	h.endedAt = h.w.now()
	h.cancel()
	return true
}

// endLocked ends the program and closes its socket. After a planned end, it first writes what it has queued.
func (h *beatHost) endLocked(failure error) {
	switch {
	case !h.stopLocked(failure), h.socket == nil:
	case failure == nil:
		h.writes <- h.socket.conn.Close
	default:
		go h.socket.conn.Close()
	}
}
