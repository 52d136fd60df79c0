package estimate

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/engine/split/stream"
)

// A pair is the two gateways of one connection. The client is at the site.
type pair struct {
	site, hub      Tally
	client, broker Conn
	now            time.Duration
	statements     int
	linkBytes      int
}

func newPair() *pair {
	p := &pair{now: time.Hour}
	p.client, p.broker = p.site.Open(p.now, up, false), p.hub.Open(p.now, down, false)
	return p
}

// frameSize is that of a small message after compression.
const frameSize = 20

// frame carries what a host has written, with a statement if one is due.
func (p *pair) frame(from, to *Conn, bytes int) {
	p.now += 100 * time.Millisecond
	if s, due := from.tally.Statement(); due {
		p.statements++
		to.tally.Receive(p.now, s)
	}
	from.tally.Flushed(frameSize)
	p.linkBytes += Datagram(frameSize)
	if bytes > 0 {
		to.Received(p.now, bytes)
	}
}

// exchange carries a write of the client, and the broker's reply.
func (p *pair) exchange(w Write) {
	p.client.Sent(p.now, w)
	p.frame(&p.client, &p.broker, w.Len)
	p.broker.Sent(p.now, Write{Len: 4, Reply: true})
	p.frame(&p.broker, &p.client, 4)
}

// The wanted packets are those of Linux, beside the three of the handshake.
func TestBothEndsCountThePlainPackets(t *testing.T) {
	for name, test := range map[string]struct {
		run                 func(*pair)
		packets, statements int
	}{
		"one connection for a message": {func(p *pair) {
			p.exchange(Write{Len: 30})
			p.exchange(Write{Len: 100, Request: true})
			p.client.Sent(p.now, Write{Len: 2})
			p.frame(&p.client, &p.broker, 2)
			p.client.Close()
			p.broker.Close()
		}, 10, 0},
		"QoS 1": {func(p *pair) {
			for range 100 {
				p.now += 30 * time.Second
				p.exchange(Write{Len: 100, Request: true})
			}
		}, 301, 0},
		"QoS 0 in windows": {func(p *pair) {
			for range 6 {
				for i := range 10 {
					p.now += time.Second
					p.client.Sent(p.now, Write{Len: 30, Joined: i > 0})
				}
				p.frame(&p.client, &p.broker, 300)
			}
		}, 120, 2},
		"QoS 1 in windows": {func(p *pair) {
			for range 10 {
				for i := range 10 {
					p.now += time.Second
					p.client.Sent(p.now, Write{Len: 30, Joined: i > 0, Request: true})
				}
				p.frame(&p.client, &p.broker, 300)
				for range 10 {
					p.broker.Sent(p.now, Write{Len: 4, Reply: true, Joined: true})
				}
				p.frame(&p.broker, &p.client, 40)
			}
		}, 301, 3},
		"bulk": {func(p *pair) {
			p.client.Sent(p.now, Write{Len: 100 * 1448})
			p.frame(&p.client, &p.broker, 100*1448)
		}, 150, 0},
		"pings": {func(p *pair) {
			for range 26 {
				p.client.Pinged()
			}
			p.frame(&p.client, &p.broker, 0)
		}, 80, 1},
	} {
		p := newPair()
		test.run(p)
		site, hub, want := p.site.Bytes(), p.hub.Bytes(), float64((3+test.packets)*TCPHeaders+2*synOptions)
		if math.Abs(float64(site.Sum())-want) > 2*statementUnit || p.statements != test.statements {
			t.Errorf("%s: the site counts %v after %d statements, want %v after %d", name, site, p.statements, want, test.statements)
		}
		for d := range site {
			if math.Abs(float64(site[d])-float64(hub[1-d])) > max(minError, want/errorShare) {
				t.Errorf("%s: the site counts %v and the hub %v", name, site, hub)
			}
		}
	}
}

// Steady traffic must be followed in every period, with few statements, however much of it is hidden.
func TestThePeerFollowsSteadyTraffic(t *testing.T) {
	const keepalive = time.Minute
	pings := func(perMinute int) func(*pair) {
		return func(p *pair) {
			for range perMinute {
				p.now += time.Minute / time.Duration(perMinute)
				p.client.AssumePings(p.now, keepalive)
				p.client.Pinged()
			}
			p.broker.AssumePings(p.now, keepalive)
			p.frame(&p.client, &p.broker, 0)
		}
	}
	for name, test := range map[string]struct {
		minute     func(*pair)
		statements int
	}{
		"pings at the keepalive": {pings(1), 0},
		"more pings":             {pings(6), 2},
		"TLS for each message": {func(p *pair) {
			p.now += time.Minute
			p.client, p.broker = p.site.Open(p.now, up, false), p.hub.Open(p.now, down, false)
			p.client.Terminated(Handshake{FromClient: 350, ToClient: 800, TLS13: true})
			p.exchange(Write{Len: 30})
			p.exchange(Write{Len: 100, Request: true})
			p.client.Close()
			p.broker.Close()
		}, 4},
		"one TLS connection": {func(p *pair) {
			if p.client.record == 0 {
				p.client.Terminated(Handshake{FromClient: 350, ToClient: 800, TLS13: true})
			}
			for range 4 {
				p.now += 15 * time.Second
				p.exchange(Write{Len: 100, Request: true})
			}
		}, 3},
	} {
		p := newPair()
		var site, hub uint64
		for minute := 1; minute <= 20; minute++ {
			test.minute(p)
			if minute%5 > 0 {
				continue
			}
			gotSite, gotHub := p.site.Bytes().Sum()-site, p.hub.Bytes().Sum()-hub
			if minute > 5 && math.Abs(float64(gotHub)/float64(gotSite)-1) > 0.1 {
				t.Errorf("%s: up to minute %d the site adds %d bytes, and the hub %d", name, minute, gotSite, gotHub)
			}
			site, hub = site+gotSite, hub+gotHub
		}
		if p.statements > test.statements {
			t.Errorf("%s: %d statements, want %d", name, p.statements, test.statements)
		}
	}
}

// The site of 30 idle Go programs answers 120 TCP keepalives a minute, and sends only one small frame in that time.
// Its logins have used up the statements that the tunnel's set-up pays for.
func TestThePeerFollowsAnIdleSite(t *testing.T) {
	const day = 24 * 60
	p := newPair()
	p.site.debt = (maxAdvance + 1) * statementPrice
	for minute := 1; minute <= day; minute++ {
		p.now += time.Minute
		for range 120 {
			p.client.TCPKeepalive()
		}
		p.frame(&p.client, &p.broker, 0)

		site, hub := p.site.Bytes().Sum(), p.hub.Bytes().Sum()
		if minute >= 10 && math.Abs(float64(hub)/float64(site)-1) > 0.15 {
			t.Fatalf("after %d minutes the hub shows %d bytes, want the site's %d within 15 %%", minute, hub, site)
		}
	}
	if want := p.linkBytes / statementPrice; p.statements > want {
		t.Errorf("%d statements in %d bytes, want at most %d", p.statements, p.linkBytes, want)
	}
}

// With three such programs, the error grows by little more than 1 kB a minute, and is still most of the total.
func TestThePeerFollowsASmallIdleSite(t *testing.T) {
	p := newPair()
	p.site.debt = (maxAdvance + 1) * statementPrice
	for minute := 1; minute <= 120; minute++ {
		p.now += time.Minute
		for range 12 {
			p.client.TCPKeepalive()
		}
		p.frame(&p.client, &p.broker, 0)

		site, hub := p.site.Bytes().Sum(), p.hub.Bytes().Sum()
		if minute >= 10 && math.Abs(float64(hub)/float64(site)-1) > 0.15 {
			t.Fatalf("after %d minutes the hub shows %d bytes, want the site's %d within 15 %%", minute, hub, site)
		}
	}
}

func TestWhenAStatementGoesUnpaid(t *testing.T) {
	const large = 2 * minGrossError
	for _, test := range []struct {
		own, guessed uint64
		want         bool
	}{
		{minGrossError - 1, 0, false}, {minGrossError, 0, true}, {0, minGrossError, true},
		{large * grossShare, large*grossShare - large + 1, false}, {large * grossShare, large*grossShare - large, true},
	} {
		tally := Tally{own: Volume{test.own}, debt: 100 * statementPrice}
		tally.mirror.guess(0, Volume{test.guessed})
		if _, got := tally.Statement(); got != test.want {
			t.Errorf("with %d bytes counted and %d guessed, due is %v, want %v", test.own, test.guessed, got, test.want)
		}
	}
}

func TestStatementsCostOnePercent(t *testing.T) {
	p := newPair()
	for i := range 10_000 {
		for range i % 7 * 10 { // No scale fits this.
			p.client.Pinged()
		}
		p.frame(&p.client, &p.broker, 0)
	}
	if want := p.linkBytes/(100*statementSize) + maxAdvance; p.statements > want || p.statements < want-1 {
		t.Errorf("%d statements in %d bytes, want %d", p.statements, p.linkBytes, want)
	}
}

func TestWhenAStatementIsNeeded(t *testing.T) {
	for _, test := range []struct {
		own, guessed uint64
		want         bool
	}{
		{minError - 1, 0, false}, {minError, 0, true}, {0, minError, true},
		{1000 * errorShare, 1000*errorShare - 999, false}, {1000 * errorShare, 1000*errorShare - 1000, true},
		{maxUnstated - 1, maxUnstated - 1, false}, {maxUnstated, maxUnstated, true},
	} {
		tally := Tally{own: Volume{test.own}}
		tally.mirror.guess(0, Volume{test.guessed})
		if _, got := tally.Statement(); got != test.want {
			t.Errorf("%+v: due is %v", test, got)
		}
	}
}

func TestTallyNeverDecreases(t *testing.T) {
	var tally Tally
	want := func(units uint64) {
		t.Helper()
		if got := tally.Bytes(); got != (Volume{0, units * statementUnit}) {
			t.Errorf("counted %v, want %d units", got, units)
		}
	}
	receive := func(totals ...uint32) {
		for _, n := range totals {
			tally.Receive(0, stream.Statement{{Total: n}})
		}
	}
	tally.theirs.guess(0, Volume{0, 5 * statementUnit})
	want(5)
	receive(3)
	want(5)
	receive(7, 6)
	want(7)
	tally.NewSession()
	receive(1<<22, 2<<22, 3<<22, 1)
	want(7 + stream.TotalModulus + 1)
}

func TestTerminatedTLSAndIPv6(t *testing.T) {
	for _, test := range []struct {
		Handshake
		packets, tickets, record int
	}{
		{Handshake{300, 2000, true, false}, 8, 2, tls13Record},
		{Handshake{300, 200, true, true}, 6, 1, tls13Record},
		{Handshake{300, 2000, false, false}, 7, 0, tls12Record},
	} {
		var tally Tally
		c := tally.Open(0, up, true)
		c.Terminated(test.Handshake)
		c.Sent(time.Hour, Write{Len: 10})
		c.Pinged()
		c.Close()
		const opening, message, ping, closing = 3, 2, 4, 4
		want := (opening+test.packets+message+ping+closing)*(TCPHeaders+IPv6Extra) + 2*synOptions +
			test.FromClient + test.ToClient + test.tickets*tlsTicket + 5*test.record + 2*pingSize + 2*tlsAlert
		if got, taken := tally.Bytes().Sum(), c.Take().Sum(); got != uint64(want) || taken != got {
			t.Errorf("%+v: counted %d bytes, and %d for the connection, want %d", test, got, taken, want)
		}
	}
}

// A long burst teaches the peer a large scale, and uses up the advance for statements.
func TestThePeerDoesNotExtrapolateABurst(t *testing.T) {
	p := newPair()
	for i := range maxAdvance {
		for j := range 100 + 50*i {
			p.client.Sent(p.now, Write{Len: 30, Joined: j > 0})
		}
		p.frame(&p.client, &p.broker, 300)
	}
	for range 10 {
		p.now += time.Minute
		p.client.Sent(p.now, Write{Len: 30})
		p.frame(&p.client, &p.broker, 30)
		site, hub := p.site.Bytes(), p.hub.Bytes()
		for d := range site {
			if rounding := site[d] - hub[1-d]; rounding >= statementUnit {
				t.Fatalf("the site counts %v, and the hub %v", site, hub)
			}
		}
	}
}

// burst joins a random number of writes in each of its frames.
func (p *pair) burst(random *rand.Rand) {
	for range 20 + random.IntN(100) {
		writes := 1 + random.IntN(8)
		for i := range writes {
			p.client.Sent(p.now, Write{Len: 30, Joined: i > 0})
		}
		p.frame(&p.client, &p.broker, 30*writes)
	}
}

// A burst leaves the peer's figure too high or too low, by more than a sensor sends in minutes.
func TestThePeerFollowsASensorAfterABurst(t *testing.T) {
	for seed := range uint64(200) {
		p := newPair()
		p.burst(rand.New(rand.NewPCG(seed, 0)))
		report := func() {
			p.now += 30 * time.Second
			p.exchange(Write{Len: 100, Request: true})
		}
		report()
		for range 40 {
			site, hub := p.site.Bytes().Sum(), p.hub.Bytes().Sum()
			report()
			farTooHigh := hub > site+site/surplusShare // The total then matters more than the rate.
			site, hub = p.site.Bytes().Sum()-site, p.hub.Bytes().Sum()-hub
			if math.Abs(float64(hub)/float64(site)-1) > 0.1 && !farTooHigh {
				t.Fatalf("seed %d: for one message the site counts %d bytes, and the hub %d", seed, site, hub)
			}
		}
		if site, hub := p.site.Bytes().Sum(), p.hub.Bytes().Sum(); math.Abs(float64(hub)/float64(site)-1) > 0.15 {
			t.Fatalf("seed %d: in all the site counts %d bytes, and the hub %d", seed, site, hub)
		}
	}
}

// A burst that keeps growing is corrected on credit, which must leave the statement for its end.
func TestThePeerFollowsASensorAfterAGrowingBurst(t *testing.T) {
	for frames := 8; frames < 28; frames++ {
		p := newPair()
		for frame := 1; frame <= frames; frame++ {
			writes := 1 + 300*frame*frame/(frames*frames)
			for i := range writes {
				p.client.Sent(p.now, Write{Len: 30, Joined: i > 0})
			}
			p.frame(&p.client, &p.broker, 30*writes)
		}

		p.now += 30 * time.Second
		p.exchange(Write{Len: 100, Request: true})
		if site, hub := p.site.Bytes().Sum(), p.hub.Bytes().Sum(); hub < site-minError {
			t.Errorf("after a burst of %d frames the hub shows %d bytes, want the site's %d", frames, hub, site)
		}
	}
}

func TestABurstsScaleEndsOnCreditToo(t *testing.T) {
	tally := Tally{
		own:       Volume{2 * minGrossError},
		debt:      maxAdvance*statementPrice + 1,
		lastScale: [2]int8{scaleSteps},
		mirror:    remoteEstimate{guessed: Volume{1000}, learntPause: time.Millisecond, longestPause: time.Minute},
	}
	if s, due := tally.Statement(); !due || s[0].Scale != 0 {
		t.Errorf("due is %v and the scale %d, want true and 0", due, s[0].Scale)
	}
}

func TestWhichPauseEndsABurst(t *testing.T) {
	for _, test := range []struct {
		learnt, pause time.Duration
		want          bool
	}{
		{time.Millisecond, minPause, false}, {time.Millisecond, minPause + 1, true},
		{time.Second, pauseFactor * time.Second, false}, {time.Second, pauseFactor*time.Second + 1, true},
	} {
		r := remoteEstimate{guessedAt: time.Hour, learntPause: test.learnt, excess: [2]float64{1, 1}}
		r.guess(time.Hour+test.pause, Volume{100})
		if unscaled := r.total[0] == 100; unscaled != test.want {
			t.Errorf("%+v: a guess of 100 bytes adds %d", test, r.total[0])
		}
	}
}

func TestHowFastASurplusIsRepaid(t *testing.T) {
	const surplus, guess = 1000, 10 * repayShare
	for settled, want := range map[uint64]uint64{(surplusShare - 1) * surplus: guess - 10, (surplusShare-1)*surplus - 1: 0} {
		tally := Tally{settled: Volume{settled}, surplus: Volume{surplus}}
		tally.guess(0, Volume{guess})
		if got := tally.Bytes().Sum() - settled - surplus; got != want {
			t.Errorf("beside %d bytes, a guess of %d adds %d, want %d", settled, guess, got, want)
		}
	}
}

func TestOneStatementIsKeptForTheEndOfABurst(t *testing.T) {
	for debt, want := range map[int]bool{maxAdvance * statementPrice: true, maxAdvance*statementPrice + 1: false} {
		tally := Tally{debt: debt, mirror: remoteEstimate{learntPause: time.Millisecond, longestPause: time.Minute}}
		if _, due := tally.Statement(); due != want {
			t.Errorf("with a debt of %d bytes, due is %v", debt, due)
		}
	}
}
