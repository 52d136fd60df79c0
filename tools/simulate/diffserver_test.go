//go:build linux

package simulate

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"
)

// A station is a server in one run. It speaks every dialect, each on its own port.
type station struct {
	*trial
	serverSpec
	helloTimeouts []time.Duration // These are the times at which it has closed a connection that brought no hello.
}

// serverProtocols are those that each server speaks.
var serverProtocols = []protocol{mqttDialect{}, natsDialect{}, opaqueDialect{}}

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
	for _, speaks := range serverProtocols {
		port := s.portOf(speaks)
		if s.Upstream && speaks == (mqttDialect{}) {
			port = tlsPort
		}
		l := m.listen(port, own)
		own(l)
		go func() {
			for {
				conn, err := l.AcceptTCP()
				if err != nil {
					return
				}
				go d.serve(conn.(*tcpConn), port, speaks.greeting())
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
		p.announceLocked(c, fmt.Sprintf("that server %v %s", d.Addr, d.Failure))
		p.endLocked()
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

func (d *daemon) serve(conn *tcpConn, port uint16, greeting string) {
	var frozen bool
	d.locked(func() { frozen = d.frozen })
	if frozen {
		return
	}
	var stream net.Conn = conn
	if port == tlsPort {
		stream = tls.Server(conn, d.serverTLS)
	} else {
		conn.Write([]byte(greeting))
	}
	helloDue := d.w.now() + helloTimeout
	conn.SetReadDeadline(time.Now().Add(helloTimeout))
	reader := bufio.NewReaderSize(stream, 128)
	from := netip.MustParseAddrPort(conn.RemoteAddr().String())
	a, err := d.readHello(reader, from)
	conn.SetReadDeadline(time.Time{})

	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.frozen:
	case err != nil:
		if d.w.now() >= helloDue {
			d.helloTimeouts = append(d.helloTimeouts, helloDue)
		}
		go conn.Close()
	case a == nil:
		d.w.find(wrongMessage, "%v got a hello from %v that no client sent, or got it twice", d.Addr, from)
	case a.isDirect && from.Addr() == publicAddr(from.Addr().Is6()):
		d.w.find(wrongMessage, "%v got the hello of %v twice on the direct path", d.Addr, a)
	case a.isDirect: // The site has given up this copy in the tunnel.
		go conn.Close()
	default:
		if a.accepted != 0 {
			a.forgetServerLocked()
		}
		a.isDirect = from.Addr() == publicAddr(from.Addr().Is6())
		if a.usesUpstream() {
			a.checkIdentity(stream.(*tls.Conn))
		} else {
			a.checkSource(from)
		}
		p := a.parties[serverRole]
		p.openLocked(d.machine, netip.AddrPortFrom(d.Addr, port), conn, stream, reader)
		d.acceptLocked(p)
	}
}

// readHello returns the attempt whose hello arrives from an address, or nil if there is none.
func (d *daemon) readHello(reader *bufio.Reader, from netip.AddrPort) (*attempt, error) {
	for n := 1; ; {
		got, err := reader.Peek(n)
		if err != nil {
			return nil, err
		}
		var shortest *attempt
		d.locked(func() {
			for _, a := range d.attempts {
				isFromClient := a.addrs[clientRole] == from || a.usesUpstream() || a.Adoption != nil
				isCandidate := a.server == d.station && isFromClient && (a.accepted == 0 || a.mayRepeat())
				if isCandidate && bytes.HasPrefix(a.hello, got) && (shortest == nil || len(a.hello) < n) {
					shortest, n = a, len(a.hello)
				}
			}
		})
		if shortest == nil || n == len(got) {
			_, err := reader.Discard(len(got))
			return shortest, err
		}
	}
}

const takenOver, cutAsIdle = "is taken over", "is cut for being idle"

// acceptLocked welcomes a client whose hello has arrived.
func (d *daemon) acceptLocked(p *party) {
	client := p.peer()
	if p.accepted == 0 {
		p.meetLocked(client.unread[0].event)
		client.unread = client.unread[1:]
	}
	p.accepted = d.w.now()
	for _, old := range d.parties {
		// A broker drops a client's previous connection (MQTT 3.1.1 section 3.1.4).
		if old.actor == p.actor && old.endedAt == 0 && isMQTT(p.Dialect) {
			old.stopLocked(takenOver)
			old.successor = p.attempt
			go old.conn.Close()
		}
	}
	d.parties = append(d.parties, p)
	p.sendLocked(pdu{verb: welcome}, 0)
	go p.run()
	go p.converse()
	if p.Keepalive > 0 && isMQTT(p.Dialect) {
		p.watchSilence("exceeds its keepalive", p.expiry(), func() time.Duration { return p.heardAt })
	}
	if p.IdleCut > 0 {
		p.watchSilence(cutAsIdle, p.IdleCut, func() time.Duration { return max(p.heardAt, p.sentAt) })
	}
}

// watchSilence ends the server's party once limit has passed since the time that last returns.
func (p *party) watchSilence(why string, limit time.Duration, last func() time.Duration) {
	pingInterval := cmp.Or(p.Ping, p.Keepalive)
	go p.expire(func() time.Duration { return last() + limit }, func() { p.timeOut(why, p.w.now()-limit+pingInterval) })
}
