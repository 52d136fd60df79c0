package liveness

import (
	"testing"
	"time"

	"sheaf/tunnel/internal/congestion"
)

// A tcpPath answers the pings on a script's two TCP connections at once, unless they are dead.
type tcpPath struct {
	*script
	lifetime time.Duration // A connection dies if it is idle for longer.
	dead     [MaxConns]bool
}

func newTCPPath(t *testing.T, dialed bool) *tcpPath {
	p := &tcpPath{script: newScript(t), lifetime: month}
	p.cfg.Datagram = []bool{false}
	p.script.dialer.attempts = p.script.dialer.attempts[:1]
	p.seen = Observation{CanDial: dialed}
	for conn := range MaxConns {
		p.connect(conn, dialed)
	}
	p.react = func(a Action) {
		if a.Op == Ping {
			p.send(a.Conn)
		}
	}
	return p
}

func (p *tcpPath) connect(conn int, dialed bool) {
	p.Connected(p.clock, conn, 0, dialed)
	p.seen.Conns[conn], p.dead[conn] = Conn{Heard: p.clock, Path: congestion.Path{RTT: 50 * ms}}, false
}

func (p *tcpPath) send(conn int) {
	c := &p.seen.Conns[conn]
	idle := p.clock.Sub(c.Heard)
	p.dead[conn] = p.dead[conn] || idle > p.lifetime
	switch {
	case !p.dead[conn]:
		c.Heard, c.Survived = p.clock.Add(1), max(c.Survived, idle)
	case c.Awaiting.IsZero():
		c.Awaiting = p.clock
	}
}

func (p *tcpPath) wantSilent(first, second bool, peer State) {
	p.t.Helper()
	if p.Silent(0) != first || p.Silent(1) != second {
		p.t.Errorf("silent: %v and %v, want %v and %v", p.Silent(0), p.Silent(1), first, second)
	}
	p.wantState(peer)
}

func TestDeadConnectionLeavesTheOtherAlone(t *testing.T) {
	for _, dialed := range []bool{false, true} {
		for dead := range MaxConns {
			p := newTCPPath(t, dialed)
			p.run(sec)
			p.dead[dead] = true
			p.send(dead)
			p.run(2 * sec)
			p.wantSilent(dead == 0, dead == 1, Up)
			if searches := len(p.times(ProbeAll, 0)) > 0; searches != dialed {
				t.Errorf("dialed: %v, but searches: %v", dialed, searches)
			}
			p.dead[1-dead] = true
			p.send(1 - dead)
			p.run(2 * sec)
			p.wantSilent(true, true, Silent)
		}
	}
}

func TestOutageIsNoticedAsSoonOnTwoConnections(t *testing.T) {
	p := newTCPPath(t, true)
	p.run(sec)
	p.dead = [MaxConns]bool{true, true}
	p.send(1)
	p.run(2 * sec)
	p.wantSilent(true, true, Silent)
}

func TestRecheckFindsADeadConnectionAtOnce(t *testing.T) {
	p := newTCPPath(t, true)
	p.run(sec)
	p.Recheck(p.clock)
	p.run(sec)
	p.wantSilent(false, false, Up)
	p.dead[1] = true
	p.Recheck(p.clock)
	p.run(2 * minTimeout)
	p.wantSilent(false, true, Up)
}

// After an outage, the peer's segments arrive while this end's data may still wait for its retransmission.
func TestConnectionWithStuckDataIsClosed(t *testing.T) {
	for name, test := range map[string]struct {
		outage, heardFor time.Duration
		isAcknowledged   bool
		want             int
	}{
		"stuck":            {outage: 30 * sec, heardFor: sec + minTimeout, want: 1},
		"only just heard":  {outage: 30 * sec, heardFor: sec + minTimeout - ms},
		"acknowledged":     {outage: 30 * sec, heardFor: 5 * sec, isAcknowledged: true},
		"was never silent": {outage: 100 * ms, heardFor: 5 * sec},
	} {
		for role, dialed := range map[string]bool{"initiator": true, "listener": false} {
			t.Run(name+"/"+role, func(t *testing.T) {
				p := newTCPPath(t, dialed)
				p.run(sec)
				c := &p.seen.Conns[0]
				p.dead[0], c.Stalled = true, p.clock
				p.send(0)
				p.run(test.outage)
				c.Heard, c.Awaiting = p.clock, p.clock
				p.run(test.heardFor)
				c.Heard, c.Awaiting = p.clock, p.clock
				if test.isAcknowledged {
					c.Stalled = p.clock
				}
				p.run(0).want(Abandon, 0, test.want, test.want)
			})
		}
	}
}

func TestResetOfOneConnectionChecksTheOther(t *testing.T) {
	for reset, want := range map[bool]int{false: 0, true: 1} {
		p := newTCPPath(t, true)
		p.run(sec).Closed(p.clock, 0, reset)
		p.run(0).want(Ping, 0, want, want)
	}
}

func TestTCPKeepaliveFitsTheMapping(t *testing.T) {
	for lifetime, want := range map[time.Duration]time.Duration{2 * time.Hour: 450 * sec, 5 * time.Minute: 199 * sec, time.Minute: 49 * sec, 30 * sec: 25 * sec} {
		p, losses := newTCPPath(t, true), 0
		p.cfg.Metered, p.lifetime = true, lifetime
		for range 20 * time.Hour / (5 * sec) {
			p.run(5 * sec)
			for conn := range MaxConns {
				if p.Silent(conn) {
					losses++
					p.Closed(p.clock, conn, false)
					p.connect(conn, true)
				}
			}
		}
		if got := p.conns[0].tcpInterval().Round(sec); got != want || losses > MaxConns {
			t.Errorf("mappings last %v: an interval of %v after %d losses, want %v", lifetime, got, losses, want)
		}
	}
}

func TestListenerLeavesTCPKeepalivesToTheInitiator(t *testing.T) {
	p := newTCPPath(t, false)
	p.run(p.idleLimit()+p.cfg.KeepAlive).want(Ping, 0, 0, 0)
	p.run(2*sec).want(Ping, 0, MaxConns, MaxConns)
}
