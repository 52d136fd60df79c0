//go:build linux

package simulate

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"syscall"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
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
	role     role
	machine  *machine
	conn     *tcpConn // conn is nil at a server that has not got the hello.
	stream   net.Conn // stream is conn, or TLS over it.
	reader   *bufio.Reader
	progress *sendProgress
	ctx      context.Context // ctx is cancelled when the party has ended.
	cancel   func()

	queue    chan *outgoing // queue holds what the party has yet to write.
	unread   []*outgoing    // unread holds what the other end has yet to read.
	listed   int            // listed counts the pdus that have been added to unread.
	barriers []int          // barriers has that count for each unanswered ping of NATS.
	bytes    int            // bytes counts what has been queued, and written what the socket has taken.
	written  int

	heardAt, sentAt time.Duration
	published       int
	pings, replies  int  // These count the answers that the party waits for.
	closing         bool // The party has queued its last pdu.

	endedAt  time.Duration
	why      string // why describes an end that was not planned.
	err      error  // err is the error of the read that has ended the party.
	writeErr error  // writeErr is set if a write has reported a reset, or that TCP gave up.
	// waitedSince is set if the party has timed out. It is when the thing that it waited for was sent or due.
	waitedSince  time.Duration
	wasLeft      bool     // wasLeft is set if the other end had ended first, or had begun to.
	hasOutlasted bool     // hasOutlasted is set if the party was still running at the end of the trial.
	awaits       []*event // awaits holds the expectations that its end will meet.
}

// An outgoing is a pdu that one party has queued, and the other has not yet read.
type outgoing struct {
	pdu
	bytes []byte
	due   time.Duration
	event *event
}

func (p *party) peer() *party    { return p.parties[p.role.other()] }
func (p *party) isRunning() bool { return p.conn != nil && p.endedAt == 0 }
func (p *party) habits() *habits { return &p.Ends[p.role] }

// openLocked gives the party its socket.
func (p *party) openLocked(m *machine, local netip.AddrPort, conn *tcpConn, stream net.Conn, reader *bufio.Reader) {
	p.machine, p.conn, p.stream, p.reader, p.queue = m, conn, stream, reader, make(chan *outgoing, 1024)
	p.progress = m.progressOf(local, netip.MustParseAddrPort(conn.remote.String()))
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
	p.fail(err)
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
	u.from, u.client = p.role, p.visit
	if u.verb == publish {
		u.first, u.payload = p.published == 0, make([]byte, p.habits().Size)
		rand.NewChaCha8([32]byte{byte(p.number), byte(p.index), byte(p.role), byte(u.seq)}).Read(u.payload)
		p.published++
	}
	o := &outgoing{pdu: u, bytes: p.Dialect.encode(&u), due: max(p.w.now()+delay, p.sentAt)}
	if o.bytes == nil {
		return
	}
	if u.verb != ping && u.verb != pong {
		o.event = p.expectLocked(o.category(), fmt.Sprintf("the %v's %s %d arrives", p.role, verbNames[u.verb], u.seq))
		o.event.began, o.event.size = o.due, len(o.bytes)
	}
	if u.verb == hello {
		p.hello = o.bytes
	}
	if !p.isReplaceable(u.verb) {
		p.unread = append(p.unread, o)
		p.listed++
	}
	if u.verb == ping && isNATS(p.Dialect) {
		p.barriers = append(p.barriers, p.listed)
	}
	p.sentAt, p.bytes = o.due, p.bytes+len(o.bytes)
	if u.verb == publish {
		p.sentAt += p.habits().WriteGap
	}
	p.queue <- o
}

func (u *pdu) category() category {
	switch _, opaque := u.client.Dialect.protocol.(opaqueDialect); {
	case opaque:
		return prompt
	case u.verb != publish || u.habits().Urgent || u.blocked:
		return prompt
	case u.habits().QoS == 0:
		return unconfirmed
	}
	return confirmed
}

// isReplaceable reports whether a gateway may add or remove a pdu with the given verb.
func (p *party) isReplaceable(v verb) bool {
	return (isMQTT(p.Dialect) || isNATS(p.Dialect)) && (v == ping || v == pong)
}

// peekReplaceable returns the next pdu if a gateway may have added it, and otherwise nil. It waits for its first bytes.
func (p *party) peekReplaceable() (*outgoing, error) {
	size := 1
	if isNATS(p.Dialect) {
		size = len("PI") // This tells a PING and a PONG from a PUB.
	}
	start, err := p.reader.Peek(size)
	if err != nil {
		return nil, err
	}

	awaitsWelcome := false // The welcome of NATS is a PONG too.
	p.locked(func() {
		unread := p.peer().unread
		awaitsWelcome = isNATS(p.Dialect) && len(unread) > 0 && unread[0].verb == welcome
	})
	for _, v := range []verb{ping, pong} {
		u := pdu{verb: v}
		if !p.isReplaceable(v) || awaitsWelcome {
			continue
		}
		if b := p.Dialect.encode(&u); bytes.HasPrefix(b, start) {
			return &outgoing{pdu: u, bytes: b}, nil
		}
	}
	return nil, nil
}

// passBarrierLocked checks that a pong of NATS confirms only what the server has read.
func (p *party) passBarrierLocked() {
	if len(p.barriers) == 0 {
		return
	}
	if read := p.listed - len(p.unread); read < p.barriers[0] {
		p.w.find(wrongMessage, "a pong confirms %d pdus, of which %d have arrived, in %v", p.barriers[0], read, p.attempt)
	}
	p.barriers = p.barriers[1:]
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
			p.writeBytes(rest[:head])
			rest = rest[head:]
			time.Sleep(gap)
		}
		err := p.writeBytes(rest)
		p.locked(func() {
			p.written += len(o.bytes)
			if o.event != nil && err == nil {
				o.event.writtenAt, o.event.offset = p.w.now(), int(p.conn.written.Load())
			}
		})
	}
}

// writeBytes writes to the connection. A socket reports a reset or a timeout only once, so it is kept for the reader.
func (p *party) writeBytes(b []byte) error {
	_, err := p.stream.Write(b)
	if hasTCPGivenUp(err) || errors.Is(err, syscall.ECONNRESET) {
		p.locked(func() { p.writeErr = err })
	}
	return err
}

// hasTCPGivenUp reports whether an error is TCP's timeout, which takes the name of the last ICMP error if there was one.
func hasTCPGivenUp(err error) bool {
	return errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH)
}

var errCorrupted = errors.New("the bytes are not those that were sent")

func (p *party) read() error {
	for p.ctx.Err() == nil {
		want, err := p.next()
		if err != nil {
			return err
		}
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
		if pause := p.habits().ReadPause + onlyIf(want.seq == 0, p.habits().Busy); want.verb == publish && pause > 0 {
			sleep(p.ctx, pause)
		}
	}
	return net.ErrClosed
}

// next waits for the start of a pdu, and returns the one that must come next, or nil.
func (p *party) next() (*outgoing, error) {
	o, err := p.peekReplaceable()
	if o != nil || err != nil {
		return o, err
	}
	p.locked(func() {
		if peer := p.peer(); len(peer.unread) > 0 {
			o, peer.unread = peer.unread[0], peer.unread[1:]
		}
	})
	return o, nil
}

func (p *party) corrupt() error {
	p.locked(func() { p.w.find(wrongMessage, "the %v gets wrong bytes in %v", p.role, p.attempt) })
	return errCorrupted
}

func (p *party) receiveLocked(o *outgoing) {
	if p.endedAt != 0 {
		return
	}
	p.heardAt = p.w.now()
	p.meetLocked(o.event)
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
		p.passBarrierLocked()
	}
	if p.pings < 0 || o.verb == ping && p.role == clientRole {
		p.w.find(wrongMessage, "the %v gets a %s without a reason in %v", p.role, verbNames[o.verb], p.attempt)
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
			p.slotsFullAt = cmp.Or(p.slotsFullAt, p.w.now())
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
		p.announceLocked(c, "the end")
	})
	p.drain()
	if p.Flushes {
		p.await(func() bool { return p.progress.acknowledgedBy(never) >= int(p.conn.written.Load()) })
	}
	waits := p.Ending.waits()
	var ended bool
	p.locked(func() {
		ended = p.endedAt != 0
		if !waits {
			p.endLocked()
		}
	})
	switch {
	case ended, p.Ending == freezes, p.Ending == awaitsClose:
	case waits:
		if secured, ok := p.stream.(*tls.Conn); ok {
			_ = secured.CloseWrite() // The reader notices if the connection has failed.
		}
		p.conn.CloseWrite()
	case p.Ending == aborts:
		p.conn.ep.Abort()
	case p.Ending == switchesOff:
		p.machine.powerOff()
	default:
		p.stream.Close()
	}
}

// announceLocked expects the other end to notice that this one is ending.
func (p *party) announceLocked(c category, what string) {
	if peer := p.peer(); p.endedAt == 0 && peer.endedAt == 0 {
		e := p.expectLocked(c, fmt.Sprintf("the %v notices %s", peer.role, what))
		peer.awaits = append(peer.awaits, e)
	}
}

// endLocked stops the party, and reports whether it was still running. It leaves the socket open.
func (p *party) endLocked() bool {
	if p.endedAt != 0 {
		return false
	}
	p.endedAt = p.w.now()
	p.cancel()
	for _, e := range p.awaits {
		p.meetLocked(e)
	}
	return true
}

// fail ends the party because of the error of a read, and closes the socket.
func (p *party) fail(err error) {
	if err == io.EOF && tcp.EndpointState(p.conn.ep.State()) == tcp.StateError {
		time.Sleep(time.Microsecond) // The writer has taken the error, and records it meanwhile.
	}
	p.locked(func() { err = cmp.Or(p.writeErr, err) })
	p.stop(explain(err), func() { p.err = err })
}

// timeOut ends the party because it has waited in vain for something that was sent or due at the given time.
func (p *party) timeOut(why string, since time.Duration) {
	p.stop(why, func() { p.waitedSince = since })
}

// stop ends the party and closes the socket, unless it has ended. It calls record with the mutex held.
func (p *party) stop(why string, record func()) {
	var running bool
	p.locked(func() {
		running = p.stopLocked(why)
		if running {
			record()
		}
	})
	if running {
		p.stream.Close()
	}
}

// stopLocked is like endLocked for an end that the party has not planned.
func (p *party) stopLocked(why string) bool {
	peer := p.peer()
	if peer.closing && p.Ending.waits() {
		p.announceLocked(prompt, "the close for which it waits")
	}
	if !p.endLocked() {
		return false
	}
	p.why, p.wasLeft = why, peer.endedAt != 0 || peer.closing
	p.w.note("client %d, attempt %d: at the %v, the connection %s", p.number, p.serial, p.role, why)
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
