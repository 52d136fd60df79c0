//go:build linux

package simulate

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
)

// A role is the client's or the server's end of a connection.
type role int

const (
	clientRole role = iota
	serverRole
)

func (r role) other() role    { return 1 - r }
func (r role) String() string { return [...]string{"client", "server"}[r] }

// A party is the program at one end of a connection. The trial's mutex guards it, and the methods
// whose names end in Locked need that.
type party struct {
	*attempt
	role    role
	machine *machine
	conn    *tcpConn // conn is nil at a server that has not got the hello.
	reader  *bufio.Reader
	ctx     context.Context // ctx is cancelled when the party has ended.
	cancel  func()

	queue   chan *outgoing // queue holds what the party has yet to write.
	unread  []*outgoing    // unread holds what the other end has yet to read.
	bytes   int            // bytes counts what has been queued, and written what the socket has taken.
	written int

	heardAt, sentAt time.Duration
	published       int
	pings, replies  int  // These count the answers that the party waits for.
	closing         bool // The party has queued its last pdu.

	endedAt time.Duration
	why     string   // why explains an end that was not planned.
	left    bool     // The party has ended by its own choice.
	awaits  []*event // awaits holds the expectations that its end will meet.
}

// An outgoing is a pdu that one party has queued, and the other has not yet read.
type outgoing struct {
	pdu
	bytes []byte
	due   time.Duration
	event *event
}

func (p *party) peer() *party    { return p.parties[p.role.other()] }
func (p *party) habits() *habits { return &p.Ends[p.role] }

// openLocked gives the party its socket.
func (p *party) openLocked(m *machine, conn *tcpConn, reader *bufio.Reader) {
	p.machine, p.conn, p.reader, p.queue = m, conn, reader, make(chan *outgoing, 1024)
	p.heardAt, p.sentAt = p.w.now(), p.w.now()
	p.ctx, p.cancel = context.WithCancel(p.w.ctx)
	go p.write()
}

// run reads until the connection ends.
func (p *party) run() {
	if idle := p.habits().TCPKeepalive; idle > 0 {
		must(p.conn.ep.SetSockOpt(new(tcpip.KeepaliveIdleOption(idle))))
		must(p.conn.ep.SetSockOpt(new(tcpip.KeepaliveIntervalOption(idle))))
		must(p.conn.ep.SetSockOptInt(tcpip.KeepaliveCountOption, 3))
		p.conn.ep.SocketOptions().SetKeepAlive(true)
	}
	err := p.read()
	if err == io.EOF && p.role == serverRole && !isMQTT(p.Dialect) && p.Ending == halfCloses {
		p.locked(func() { p.sendLocked(pdu{verb: publish, seq: p.habits().Count}, 0) })
		p.drain()
	}
	if err == io.EOF {
		p.locked(p.checkCloseLocked)
	}
	p.fail(explain(err))
}

// checkCloseLocked records a failure if the close for which the party has waited is not the other end's.
func (p *party) checkCloseLocked() {
	peer := p.peer()
	mayHaveClosed := peer.endedAt != 0 || peer.conn == nil && p.server.Failure != ""
	if p.closing && p.endedAt == 0 && !mayHaveClosed {
		p.recordFailure(falseClose, p.attempt, "the connection is closed before the server has closed it")
	}
}

// explain describes the error with which a connection has ended.
func explain(err error) string {
	var op *net.OpError
	switch {
	case err == io.EOF, err == io.ErrUnexpectedEOF:
		return "is closed"
	case errors.As(err, &op):
		err = op.Err
	}
	return "fails: " + err.Error()
}

// sendLocked queues a pdu, which is written after the given delay.
func (p *party) sendLocked(u pdu, delay time.Duration) {
	if p.endedAt != 0 || p.closing {
		return
	}
	u.from, u.client = p.role, p.actor
	if u.verb == publish {
		u.first, u.payload = p.published == 0, make([]byte, p.habits().Size)
		rand.NewChaCha8([32]byte{byte(p.number), byte(p.index), byte(p.role), byte(u.seq)}).Read(u.payload)
		p.published++
	}
	o := &outgoing{pdu: u, bytes: p.Dialect.encode(&u), due: max(p.w.now()+delay, p.sentAt)}
	if o.bytes == nil {
		return
	}
	if u.verb >= publish && u.verb != ping && u.verb != pong {
		o.event = p.expect(o.category(), p.attempt, p.peer(), fmt.Sprintf("session %d: the %v's %s %d arrives", p.index, p.role, verbNames[u.verb], u.seq))
		o.event.began, o.event.size, o.event.unwritten = o.due, len(o.bytes), true
	}
	if !p.isMQTTPing(o.bytes[0]) {
		p.unread = append(p.unread, o)
	}
	p.sentAt, p.bytes = o.due, p.bytes+len(o.bytes)
	if u.verb == publish {
		p.sentAt += p.habits().WriteGap
	}
	p.queue <- o
}

func (u *pdu) category() category {
	switch _, opaque := u.client.Dialect.(opaqueDialect); {
	case opaque:
		return prompt
	case u.verb != publish || u.habits().Urgent || u.blocked:
		return prompt
	case u.habits().QoS == 0:
		return unconfirmed
	}
	return confirmed
}

// isMQTTPing reports whether a pdu that begins with the given byte is one that a gateway may add or remove.
func (p *party) isMQTTPing(first byte) bool {
	return isMQTT(p.Dialect) && (first == byte(ping)<<4 || first == byte(pong)<<4)
}

// write writes the queue to the socket. It leaves errors to the reader.
func (p *party) write() {
	for {
		var o *outgoing
		select {
		case o = <-p.queue:
		case <-p.ctx.Done():
			return
		}
		if !sleep(p.ctx, o.due-p.w.now()) {
			return
		}
		rest := o.bytes
		if gap := p.habits().WriteGap; gap > 0 && o.verb == publish {
			head := len(rest) - len(o.payload)
			p.conn.Write(rest[:head])
			rest = rest[head:]
			time.Sleep(gap)
		}
		_, err := p.conn.Write(rest)
		p.locked(func() {
			p.written += len(o.bytes)
			if o.event != nil && err == nil {
				o.event.unwritten = false
			}
		})
	}
}

var errCorrupted = errors.New("the bytes are not those that were sent")

func (p *party) read() error {
	for p.ctx.Err() == nil {
		first, err := p.reader.Peek(1)
		if err != nil {
			return err
		}
		want := p.next(first[0])
		if want == nil {
			return p.corrupt()
		}
		got := make([]byte, len(want.bytes))
		if _, err := io.ReadFull(p.reader, got); err != nil {
			return err
		}
		if !bytes.Equal(got, want.bytes) {
			return p.corrupt()
		}
		p.locked(func() { p.receiveLocked(want) })
		if want.verb == bye {
			return io.EOF
		}
		if want.verb == publish {
			sleep(p.ctx, p.habits().ReadPause+onlyIf(want.seq == 0, p.habits().Busy))
		}
	}
	return net.ErrClosed
}

// next returns the pdu that must come next if it begins with the given byte, or nil.
func (p *party) next(first byte) (o *outgoing) {
	if p.isMQTTPing(first) {
		return &outgoing{pdu: pdu{verb: verb(first >> 4)}, bytes: []byte{first, 0}}
	}
	p.locked(func() {
		if peer := p.peer(); len(peer.unread) > 0 {
			o, peer.unread = peer.unread[0], peer.unread[1:]
		}
	})
	return o
}

func (p *party) corrupt() error {
	p.locked(func() { p.recordFailure(corrupted, p.attempt, fmt.Sprintf("the %v gets wrong bytes", p.role)) })
	return errCorrupted
}

func (p *party) receiveLocked(o *outgoing) {
	if p.endedAt != 0 {
		return
	}
	p.heardAt = p.w.now()
	p.meet(o.event)
	reply := func(v verb) { p.sendLocked(pdu{verb: v, seq: o.seq}, p.habits().ReplyDelay) }
	switch o.verb {
	case welcome:
		p.welcomedLocked()
	case publish:
		if qos := o.habits().QoS; qos > 0 {
			reply(acknowledge + verb(qos-1))
		}
	case received, release, subscribe:
		reply(o.verb + 1)
	case acknowledge, complete:
		wasFull := p.isFull()
		p.replies--
		if wasFull {
			p.publishLocked(true)
		}
	case ping:
		p.sendLocked(pdu{verb: pong}, 0)
	case pong:
		p.pings--
	}
	if p.pings < 0 || o.verb == ping && p.role == clientRole {
		p.recordFailure(corrupted, p.attempt, fmt.Sprintf("the %v gets a %s without a reason", p.role, verbNames[o.verb]))
	}
}

// await polls until done reports true, and reports false if the party ends first. It calls done with
// the mutex held.
func (p *party) await(done func() bool) (ok bool) {
	for begin := p.w.now(); p.ctx.Err() == nil; {
		p.locked(func() { ok = done() })
		if ok {
			return true
		}
		sleep(p.ctx, max(2*ms, (p.w.now()-begin)/20))
	}
	return false
}

// drain waits until the socket has taken all that has been queued.
func (p *party) drain() bool { return p.await(func() bool { return p.written == p.bytes }) }

// isFull reports whether the party has reached its limit of messages in flight.
func (p *party) isFull() bool { return p.replies > 0 && p.replies == p.habits().InFlight }

// nextDue returns when the session's next message is due, or never if there is none.
func (p *party) nextDue() time.Duration {
	h, next := p.habits(), p.visit.next[p.role]
	if next >= h.Count {
		return never
	}
	start := p.start
	if h.Refuses { // A backlog from before the welcome would fill the slots.
		start = p.welcomed
	}
	return start + time.Duration(next)*h.Every
}

// publishLocked sends the messages that are due and have a slot. If blocked is set, they have waited for it.
func (p *party) publishLocked(blocked bool) {
	h := p.habits()
	for p.endedAt == 0 && p.nextDue() <= p.w.now() && !p.isFull() {
		if blocked && h.Refuses {
			p.recordFailure(slotsFull, p.attempt, "a message finds no free slot")
		}
		p.sendLocked(pdu{verb: publish, seq: p.visit.next[p.role], blocked: blocked}, 0)
		p.replies += int(min(h.QoS, 1))
		p.visit.next[p.role]++
	}
}

// converse publishes the session's remaining messages, and ends the session if that is this party's job.
func (p *party) converse() {
	if p.role == clientRole && p.Ends[serverRole].Count > 0 {
		p.locked(func() { p.sendLocked(pdu{verb: subscribe}, 0) })
	}
	for p.await(func() bool { return !p.isFull() }) {
		var due time.Duration
		p.locked(func() {
			p.publishLocked(false)
			due = p.nextDue()
		})
		if due == never || !sleep(p.ctx, due-p.w.now()) {
			break
		}
	}
	if p.role == p.Ender && sleep(p.ctx, p.start+p.Length-p.w.now()) && p.await(func() bool { return p.replies == 0 || p.Pipelines }) {
		p.conclude()
	}
}

// conclude ends the session in the way that the client's specification names.
func (p *party) conclude() {
	p.locked(func() {
		c := prompt
		switch p.Ending {
		case freezes, switchesOff:
			c = death
		case saysBye, saysByeAndWaits, awaitsClose:
			p.sendLocked(pdu{verb: bye}, 0)
		}
		p.closing, p.concluded = true, true
		p.announceLocked(c, fmt.Sprintf("the end of session %d", p.index))
	})
	p.drain()
	if p.Flushes {
		p.await(func() bool { return p.machine.acknowledged(p.addrs[p.role], p.addrs[p.role.other()]) >= p.bytes })
	}
	waits := p.Ending.waits()
	var ended bool
	p.locked(func() {
		ended = p.endedAt != 0
		if !waits {
			p.endLocked(true)
		}
	})
	switch {
	case ended, p.Ending == freezes, p.Ending == awaitsClose:
	case waits:
		p.conn.CloseWrite()
	case p.Ending == aborts:
		p.conn.ep.Abort()
	case p.Ending == switchesOff:
		p.machine.powerOff()
	default:
		p.conn.Close()
	}
}

// announceLocked expects the other end to notice that this one is ending.
func (p *party) announceLocked(c category, what string) {
	if peer := p.peer(); p.endedAt == 0 && peer.endedAt == 0 {
		e := p.expect(c, p.attempt, peer, fmt.Sprintf("the %v notices %s", peer.role, what))
		e.isEnd, peer.awaits = true, append(peer.awaits, e)
	}
}

// endLocked stops the party, and reports whether it was still running. It leaves the socket open.
func (p *party) endLocked(left bool) bool {
	if p.endedAt != 0 {
		return false
	}
	p.endedAt, p.left = p.w.now(), left
	p.cancel()
	for _, e := range p.awaits {
		p.meet(e)
	}
	return true
}

// fail ends the party because of what it has seen, and closes the socket.
func (p *party) fail(why string) { p.stop(why, false) }

// stop is like fail. If left is set, the party no longer expects what is on its way.
func (p *party) stop(why string, left bool) {
	var running bool
	p.locked(func() { running = p.stopLocked(why, left) })
	if running {
		p.conn.Close()
	}
}

// stopLocked is like endLocked, and records a failure unless the other end has caused this.
func (p *party) stopLocked(why string, left bool) bool {
	if peer := p.peer(); peer.closing && p.Ending.waits() {
		p.announceLocked(prompt, fmt.Sprintf("the close for which it waits in session %d", p.index))
	}
	if !p.endLocked(left) {
		return false
	}
	p.why = why
	p.w.note("client %d, attempt %d: at the %v, the connection %s", p.number, p.serial, p.role, why)
	switch peer := p.peer(); {
	case p.closing:
	case p.role == clientRole && p.welcomed == 0:
		p.recordFailure(setUpFailed, p.attempt, "a connection fails before the welcome")
	case peer.endedAt == 0 && !peer.closing:
		p.recordFailure(broke, p.attempt, "a connection breaks")
	}
	return true
}

// expire calls timedOut when the time that deadline returns has come, unless the party ends first.
// It calls deadline with the mutex held.
func (p *party) expire(deadline func() time.Duration, timedOut func()) {
	for {
		var left time.Duration
		p.locked(func() { left = deadline() - p.w.now() })
		if left <= 0 {
			timedOut()
			return
		}
		if !sleep(p.ctx, left) {
			return
		}
	}
}
