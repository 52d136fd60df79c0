//go:build linux

package simulate

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"
)

// An actor is a client in one run.
type actor struct {
	*trial
	*clientSpec
	number int
	device *machine
	port   uint16 // port is the last source port. It counts from the same number after each boot, as in lwIP.

	abandoning sync.WaitGroup // abandoning has the handshakes that the client is about to give up.
}

// A visit is one session of a client. It needs several attempts if connections fail.
type visit struct {
	*trial
	*clientSpec
	*actor
	index     int
	start     time.Duration
	next      [2]int // next has the number of each role's next message.
	concluded bool
}

// An attempt is one TCP connection of a client to one server.
type attempt struct {
	*visit
	serial    int
	server    *station
	addrs     [2]netip.AddrPort // addrs and parties are indexed by role.
	parties   [2]*party
	dialErr   error
	hello     []byte   // hello is owned, and is nil until the client has sent it.
	isDirect  bool     // isDirect is set if an adopted server has got the hello on the direct path.
	successor *attempt // successor is the attempt that has taken the session over at the broker, or nil.

	sequence uint32 // sequence is that of the client's SYN, which it has sent synsSent times.
	synsSent int

	began, connected, accepted, welcomed time.Duration
	slotsFullAt                          time.Duration // slotsFullAt is when a message first found no free slot.
}

func (a *attempt) String() string {
	text := fmt.Sprintf("attempt %d of client %d, from %v", a.serial, a.number, a.began.Round(ms))
	for _, p := range a.parties {
		if p.why != "" {
			text += fmt.Sprintf(", %s at the %v at %v", p.why, p.role, p.endedAt.Round(ms))
		}
	}
	return text
}

// usesUpstream reports whether a hub relays the attempt over TLS.
func (a *attempt) usesUpstream() bool { return a.server.Upstream && isMQTT(a.Dialect) }

const (
	// persistence is how long after the planned end of its session a client still makes new attempts.
	persistence = 45 * sec
	// watchdog is how long after that time, or after a later dial has succeeded, it abandons a connection.
	watchdog = 4 * minute
	// A client doubles its pause with each attempt after the first eagerAttempts, up to longestRetry.
	eagerAttempts, longestRetry = 8, 10 * sec
	// lastSilence is how long a client that has fallen silent for good waits for the server to notice.
	lastSilence = 150 * sec
)

func (c *actor) boot() {
	if c.device != nil {
		c.device.powerOff()
	}
	c.device, c.port = c.lans[c.Site].boot(lanAddr(c.Site, c.number, false), lanAddr(c.Site, c.number, true)), 4096
	if c.Adoption != nil {
		c.port = firstPortOf(c.number)
	}
}

// run returns after the client's last session. The client's machine stays on.
func (c *actor) run() {
	c.w.sleepUntil(c.Begin)
	fallsSilent := c.Ending == switchesOff || c.Ending == freezes
	for i := range c.Sessions {
		if i == 0 || c.Reboots || fallsSilent {
			c.boot()
		}
		c.newVisit(i, c.clientSpec).run()
		time.Sleep(c.Pause)
	}
	if fallsSilent {
		c.w.pollFor(lastSilence, func() bool { return !c.anyRuns(func(a *attempt) bool { return a.actor == c }) })
		c.boot()
	}
	c.abandoning.Wait()
}

func (c *actor) newVisit(index int, spec *clientSpec) *visit {
	return &visit{trial: c.trial, clientSpec: spec, actor: c, index: index, start: c.w.now()}
}

// run returns when the session has ended as planned, or the client has given it up.
func (v *visit) run() {
	if v.Abandons != nil {
		v.abandonHandshake()
	}
	for n, pause := 1, v.Retry; !v.try() && pause > 0 && v.w.now() < v.start+v.Length+persistence; n++ {
		time.Sleep(pause)
		if n >= eagerAttempts {
			pause = min(2*pause, longestRetry)
		}
	}
}

// try uses the first server that accepts a connection, and reports whether the session has ended as
// planned. Like most clients, it tries no further server once a connection has succeeded.
func (v *visit) try() (concluded bool) {
	for _, n := range v.clientSpec.Servers {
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
	a.addrs = [2]netip.AddrPort{netip.AddrPortFrom(lanAddr(v.Site, v.number, s.Addr.Is6()), v.port), netip.AddrPortFrom(s.Addr, v.portOf(v.Dialect.protocol))}
	a.parties = [2]*party{{attempt: a, role: clientRole}, {attempt: a, role: serverRole}}
	v.locked(func() { a.serial, v.attempts = len(v.attempts), append(v.attempts, a) })
	return a
}

func (a *attempt) dial() bool {
	conn, err := a.device.dialWithin(a.w.ctx, a.DialTimeout, a.addrs[clientRole].Port(), a.addrs[serverRole])
	a.mu.Lock()
	defer a.mu.Unlock()
	a.w.note("client %d, attempt %d: dialled %v at %v: %v", a.number, a.serial, a.addrs, a.began, err)
	if err != nil {
		a.parties[clientRole].endedAt, a.dialErr = a.w.now(), err
		return false
	}
	a.connected = a.w.now()
	var stream net.Conn = conn
	if a.usesTLS() {
		stream = tls.Client(conn, a.certificate.client)
	}
	a.parties[clientRole].openLocked(a.device, a.addrs[clientRole], conn, stream, bufio.NewReaderSize(stream, 16))
	return true
}

const givenUp = "is given up"

// runClient returns when the client's end of the connection has ended.
func (p *party) runClient() {
	go p.expire(func() time.Duration {
		if p.welcomed == 0 && !p.Pipelines {
			return p.connected + p.WelcomeTimeout
		}
		return never
	}, func() { p.timeOut("is given up before the welcome", p.connected) })
	go p.expire(func() time.Duration { return max(p.start+p.Length, p.connected) + watchdog }, func() { p.timeOut(givenUp, p.w.now()-watchdog) })
	go func() {
		if err := p.awaitServer(); err != nil {
			p.fail(err)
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

// awaitServer returns once the client may send its hello.
func (p *party) awaitServer() error {
	if secured, ok := p.stream.(*tls.Conn); ok {
		return secured.Handshake()
	}
	got := make([]byte, len(p.Dialect.greeting()))
	_, err := io.ReadFull(p.reader, got)
	if err == nil && string(got) != p.Dialect.greeting() {
		return p.corrupt()
	}
	return err
}

func (p *party) welcomedLocked() {
	p.welcomed = p.w.now()
	if !p.Pipelines {
		go p.converse()
	}
	if p.Ping > 0 {
		go p.ping()
	}
}

// ping pings the server until the client says bye, and gives the connection up if an answer is late.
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
			if !p.closing {
				p.pings++
				p.sendLocked(pdu{verb: ping}, 0)
			}
		})
		var answered bool
		p.await(func() bool {
			answered = p.pings <= 0 || p.closing
			return answered || p.w.now() > last+p.PongWithin
		})
		if !answered {
			p.timeOut("is given up, because a ping was not answered", last)
		}
	}
}
