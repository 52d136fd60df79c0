//go:build linux

package simulate

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/netip"
	"time"
)

// An actor is a client in one run.
type actor struct {
	*trial
	*clientSpec
	number int
	device *machine
	port   uint16 // port is the last source port. It counts from the same number after each boot, as in lwIP.
}

// A visit is one session of a client. It needs several attempts if connections fail.
type visit struct {
	*actor
	index            int
	start            time.Duration
	next             [2]int // next has the number of each role's next message.
	reached, settled *event // These are the expectations that a server gets the hello, and that the client gets the welcome.
	concluded        bool
}

// An attempt is one TCP connection of a client to one server.
type attempt struct {
	*visit
	serial  int
	server  *station
	addrs   [2]netip.AddrPort // addrs and parties are indexed by role.
	parties [2]*party
	dialErr error

	began, connected, accepted, welcomed time.Duration
}

const (
	// persistence is how long after the planned end of its session a client still makes new attempts.
	persistence = 45 * sec
	// watchdog is how long after that time it abandons a connection.
	watchdog = 4 * minute
)

func (c *actor) boot() {
	if c.device != nil {
		c.device.powerOff()
	}
	c.device, c.port = c.lans[0].boot(lanAddr(0, c.number, false), lanAddr(0, c.number, true)), 4096
}

// run returns after the client's last session. The client's machine stays on.
func (c *actor) run() {
	c.w.sleepUntil(c.Begin)
	for i := range c.Sessions {
		if i == 0 || c.Reboots || c.Ending == switchesOff || c.Ending == freezes {
			c.boot()
		}
		v := &visit{actor: c, index: i, start: c.w.now()}
		for !v.try() && c.Retry > 0 && c.w.now() < v.start+c.Length+persistence {
			time.Sleep(c.Retry)
		}
		time.Sleep(c.Pause)
	}
}

// try uses the first server that accepts a connection, and reports whether the session has ended as
// planned. Like most clients, it tries no further server once a connection has succeeded.
func (v *visit) try() (concluded bool) {
	for _, n := range v.Servers {
		a := v.newAttempt(v.stations[n])
		if a.dial() {
			a.parties[clientRole].runClient()
			break
		}
	}
	v.locked(func() { concluded = v.concluded })
	return concluded
}

func (v *visit) newAttempt(s *station) *attempt {
	v.port++
	a := &attempt{visit: v, server: s, began: v.w.now()}
	a.addrs = [2]netip.AddrPort{netip.AddrPortFrom(lanAddr(0, v.number, s.Addr.Is6()), v.port), netip.AddrPortFrom(s.Addr, v.Dialect.port())}
	a.parties = [2]*party{{attempt: a, role: clientRole}, {attempt: a, role: serverRole}}
	v.locked(func() {
		a.serial, v.attempts = len(v.attempts), append(v.attempts, a)
		if v.reached == nil {
			v.reached = v.expect(setUp, a, nil, fmt.Sprintf("session %d reaches a server", v.index))
			if !v.Pipelines {
				v.settled = v.expect(setUp, a, nil, fmt.Sprintf("session %d is welcomed", v.index))
			}
		}
		for _, e := range []*event{v.reached, v.settled} {
			if e != nil && e.ended == 0 {
				e.attempt = a
			}
		}
	})
	return a
}

func (a *attempt) dial() bool {
	ctx, cancel := context.WithTimeout(a.w.ctx, a.DialTimeout)
	defer cancel()
	conn, err := a.device.dialFrom(ctx, a.addrs[clientRole].Port(), a.addrs[serverRole])
	a.mu.Lock()
	defer a.mu.Unlock()
	a.w.note("client %d, attempt %d: dialled %v at %v: %v", a.number, a.serial, a.addrs, a.began, err)
	if err != nil {
		a.parties[clientRole].endedAt, a.dialErr = a.w.now(), err
		if !a.server.explains(err, a.began, a.w.now()) {
			a.recordFailure(dialFailed, a, fmt.Sprintf("connecting fails: %v", err))
		}
		return false
	}
	a.connected = a.w.now()
	if a.server.isDown(a.began, a.connected) {
		a.recordFailure(falseAccept, a, fmt.Sprintf("connecting to %v succeeds although it is down", a.server.Addr))
	}
	a.parties[clientRole].openLocked(a.device, conn, bufio.NewReaderSize(conn, 16))
	return true
}

// runClient returns when the client's end of the connection has ended.
func (p *party) runClient() {
	go p.expire(func() time.Duration {
		if p.welcomed == 0 && !p.Pipelines {
			return p.connected + p.WelcomeTimeout
		}
		return p.start + p.Length + watchdog
	}, func() { p.stop("is given up", true) })
	go func() {
		if _, err := io.ReadFull(p.reader, make([]byte, len(p.Dialect.greeting()))); err != nil {
			p.fail(explain(err))
			return
		}
		p.locked(func() { p.sendLocked(pdu{verb: hello, seq: p.serial}, 0) })
		if p.Pipelines {
			go p.converse()
		}
		p.run()
	}()
	<-p.ctx.Done()
	time.Sleep(time.Microsecond) // The socket is closed meanwhile.
}

func (p *party) welcomedLocked() {
	p.welcomed = p.w.now()
	p.meet(p.settled)
	if !p.Pipelines {
		go p.converse()
	}
	if p.Ping > 0 {
		go p.ping()
	}
}

// ping pings the server, and gives the connection up if an answer is late.
func (p *party) ping() {
	for last := p.w.now(); p.ctx.Err() == nil; {
		p.expire(func() time.Duration {
			if p.PingsWhenBusy {
				return last + p.Ping
			}
			return max(last, p.sentAt) + p.Ping
		}, func() {})
		last = p.w.now()
		p.locked(func() {
			p.pings++
			p.sendLocked(pdu{verb: ping}, 0)
		})
		var answered bool
		p.await(func() bool {
			answered = p.pings <= 0
			return answered || p.w.now() > last+p.PongWithin
		})
		if !answered {
			p.stop("is given up, because a ping was not answered", true)
		}
	}
}
