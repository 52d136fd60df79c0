//go:build linux

package simulate

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

// A station is a server in one run. It speaks every dialect, each on its own port.
type station struct {
	*trial
	serverSpec
}

// isDown reports whether the server accepts no TCP connection at any time between the two given ones.
func (s *station) isDown(from, to time.Duration) bool {
	return s.Failure != "" && s.Failure != processHangs && s.At <= from && to <= s.End
}

// explains reports whether the server's failure causes the given error between two times.
func (s *station) explains(err error, from, to time.Duration) bool {
	causes := map[failure]error{processExits: syscall.ECONNREFUSED, powerFails: context.DeadlineExceeded}
	return errors.Is(err, causes[s.Failure]) && from <= s.End && s.At <= to
}

// run returns when the trial's servers are stopped.
func (s *station) run(ctx context.Context) {
	m := s.lans[1].boot(s.Addr)
	defer func() { m.powerOff() }()
	if s.Failure != "" {
		d := s.start(m)
		sleep(ctx, s.At-s.w.now())
		d.freeze()
		switch s.Failure {
		case powerFails:
			m.powerOff()
			d.exit()
		case processExits:
			d.exit()
		}
		recovers := sleep(ctx, s.End-s.w.now())
		d.exit()
		if !recovers {
			return
		}
		if s.Failure == powerFails {
			m = s.lans[1].boot(s.Addr)
		}
	}
	s.start(m)
	<-ctx.Done()
}

// A daemon is one run of a server's program. The trial's mutex guards it.
type daemon struct {
	*station
	machine *machine
	sockets []io.Closer
	parties []*party
	frozen  bool
}

func (s *station) start(m *machine) *daemon {
	d := &daemon{station: s, machine: m}
	own := func(c io.Closer) { s.locked(func() { d.sockets = append(d.sockets, c) }) }
	for _, speaks := range []dialect{mqttDialect{}, natsDialect{}, opaqueDialect{}} {
		l := m.listen(speaks.port(), own)
		own(l)
		go func() {
			for {
				conn, err := l.AcceptTCP()
				if err != nil {
					return
				}
				go d.serve(conn.(*tcpConn), speaks.greeting())
			}
		}()
	}
	return d
}

// freeze stops the program, and leaves its sockets open.
func (d *daemon) freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.w.note("server %v %s", d.Addr, d.Failure)
	d.frozen = true
	c := death
	if d.Failure == processExits {
		c = prompt
	}
	for _, p := range d.parties {
		p.announceLocked(c, fmt.Sprintf("in session %d that server %v %s", p.index, d.Addr, d.Failure))
		p.endLocked(true)
	}
}

func (d *daemon) exit() {
	var sockets []io.Closer
	d.locked(func() { sockets, d.sockets = d.sockets, nil })
	for _, s := range sockets {
		s.Close()
	}
}

// helloTimeout is how long a server waits for a client's hello.
const helloTimeout = minute

func (d *daemon) serve(conn *tcpConn, greeting string) {
	var frozen bool
	var candidates []*party // These are the attempts that came from the connection's address and port.
	from := netip.MustParseAddrPort(conn.RemoteAddr().String())
	d.locked(func() { frozen = d.frozen })
	if frozen {
		return
	}
	conn.Write([]byte(greeting))
	conn.SetReadDeadline(time.Now().Add(helloTimeout))
	reader := bufio.NewReaderSize(conn, 128)
	_, err := reader.Peek(1)
	d.locked(func() {
		for _, a := range d.attempts {
			if client := a.parties[clientRole]; a.addrs[clientRole] == from && a.server == d.station && a.accepted == 0 && len(client.unread) > 0 {
				candidates = append(candidates, client)
			}
		}
	})
	var got []byte
	if err == nil && len(candidates) > 0 {
		got = make([]byte, len(candidates[0].Dialect.encode(&pdu{verb: hello, client: candidates[0].actor})))
		_, err = io.ReadFull(reader, got)
	}
	conn.SetReadDeadline(time.Time{})

	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(candidates, func(p *party) bool { return p.accepted == 0 && bytes.Equal(p.unread[0].bytes, got) })
	switch {
	case d.frozen:
	case err != nil:
		go conn.Close()
	case i < 0:
		d.w.find(wrongMessage, "%v got a connection from %v that no client made, or got it twice", d.Addr, from)
	default:
		candidates[i].unread = candidates[i].unread[1:]
		p := candidates[i].peer()
		p.openLocked(d.machine, conn, reader)
		p.bytes, p.written = len(greeting), len(greeting)
		d.acceptLocked(p)
	}
}

const takenOver = "is taken over"

// acceptLocked welcomes a client whose hello has arrived.
func (d *daemon) acceptLocked(p *party) {
	p.accepted = d.w.now()
	d.w.note("client %d, attempt %d: the server has the hello", p.number, p.serial)
	d.meet(p.reached)
	if client := p.peer(); client.endedAt != 0 && !client.closing && isMQTT(p.Dialect) && p.Will {
		d.recordFailure(ghost, p.attempt, "an attempt that was given up fires its will")
	}
	for _, old := range d.parties {
		// A broker drops a client's previous connection (MQTT 3.1.1 section 3.1.4).
		if old.actor == p.actor && old.endedAt == 0 && isMQTT(p.Dialect) {
			if old.serial > p.serial {
				d.recordFailure(ghost, p.attempt, "an earlier attempt takes the session over")
			}
			if old.stopLocked(takenOver, false) {
				go old.conn.Close()
			}
		}
	}
	d.parties = append(d.parties, p)
	p.sendLocked(pdu{verb: welcome}, 0)
	go p.run()
	go p.converse()
	if p.Keepalive > 0 && isMQTT(p.Dialect) {
		go p.expire(func() time.Duration { return p.heardAt + p.Keepalive*3/2 }, func() { p.fail("exceeds its keepalive") })
	}
	if p.IdleCut > 0 {
		go p.expire(func() time.Duration { return max(p.heardAt, p.sentAt) + p.IdleCut }, func() { p.fail("is cut for being idle") })
	}
}
