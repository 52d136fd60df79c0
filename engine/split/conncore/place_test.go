package conncore

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

const (
	rtt      = 200 * time.Millisecond
	patience = PredecessorTimeout + 2*rtt
	// These are the addresses of two devices and two brokers.
	device, otherDevice        = "10.1.0.7", "10.1.0.8"
	brokerAddress, otherBroker = "10.2.0.10:1883", "10.2.0.11:1883"
)

// A gateway drives the places at one end. A place advances only when it is woken or its deadline is due.
type placeGateway struct {
	ClientTable
	t         *testing.T
	side      keepalive.Host
	now       time.Duration
	site, hub *stream.Session
	frames    uint64
	conns     []*conn
}

type conn struct {
	place
	woken bool
	due   time.Duration
}

func newPlaceGateway(t *testing.T, side keepalive.Host) *placeGateway {
	g := &placeGateway{t: t, side: side, now: time.Hour, site: stream.NewSession(nil, 0), hub: stream.NewSession(nil, 0)}
	g.site.Resume(g.now)
	g.hub.Resume(g.now)
	return g
}

func atBothEnds(t *testing.T, test func(g *placeGateway)) {
	t.Run("client's end", func(t *testing.T) { test(newPlaceGateway(t, keepalive.Client)) })
	t.Run("server's end", func(t *testing.T) { test(newPlaceGateway(t, keepalive.Broker)) })
}

// carry passes one frame in each direction. The hub reads all bytes, and the result is its new stream, if any.
func (g *placeGateway) carry() (accepted *stream.Stream) {
	g.frames++
	for _, ends := range [][2]*stream.Session{{g.site, g.hub}, {g.hub, g.site}} {
		from, to := ends[0], ends[1]
		for b := from.Next(nil, g.now, g.frames, false); b != nil; b = from.Next(nil, g.now, g.frames, false) {
			var segment stream.Segment
			segment.Parse(b)
			s, err := to.Receive(g.now, &segment, true)
			if err != nil {
				g.t.Fatal(err)
			}
			if s != nil {
				accepted = s
			}
		}
		from.Flushed(g.now, g.frames, 10, true)
	}
	return accepted
}

// open returns a connection that has not been identified.
func (g *placeGateway) open(from, to string) *conn {
	key := stream.Key{Local: netip.AddrPortFrom(netip.MustParseAddr(from), uint16(1+len(g.conns))), Remote: netip.MustParseAddrPort(to)}
	s, err := g.site.Open(g.now, key, stream.Delivery{})
	if err != nil {
		g.t.Fatal(err)
	}
	if g.side == keepalive.Broker {
		s = g.carry()
	}
	c := &conn{due: stream.Never}
	c.place = g.newPlace(s, g.side, func() { c.woken = true })
	g.conns = append(g.conns, c)
	return c
}

func (g *placeGateway) identify(c *conn, id string, isMQTT bool) *conn {
	c.Identify(g.now, id, isMQTT)
	c.woken = true
	g.sleep(0)
	return c
}

// connect opens a connection from the device to the broker. Without an identifier, it is not MQTT.
func (g *placeGateway) connect(id string) *conn {
	return g.identify(g.open(device, brokerAddress), id, id != "")
}

func (g *placeGateway) report(c *conn, s placeStatus) {
	c.Report(g.now, s)
	g.sleep(0)
}

func (g *placeGateway) end(c *conn) {
	g.report(c, placeStatus{State: placeEnded})
	c.Remove()
}

func (g *placeGateway) sleep(d time.Duration) {
	g.now += d
	isDue := func(c *conn) bool { return (c.woken || c.due <= g.now) && c.status.State != placeEnded }
	for i := slices.IndexFunc(g.conns, isDue); i >= 0; i = slices.IndexFunc(g.conns, isDue) {
		c := g.conns[i]
		c.woken = false
		c.Advance(g.now, rtt)
		c.due = c.Deadline(rtt)
	}
}

func (g *placeGateway) wantWaiting(when string, want ...*conn) {
	g.t.Helper()
	for i, c := range g.conns {
		if c.status.State != placeEnded && c.Waits() != slices.Contains(want, c) {
			g.t.Errorf("%s: connection %d waits: %v", when, i, c.Waits())
		}
	}
}

func TestWhoIsTheSameClient(t *testing.T) {
	for name, test := range map[string]struct {
		oldID        string
		oldHasClosed bool
		from, to, id string
		waits        bool
	}{
		"the same identifier":                {"a", false, device, brokerAddress, "a", true},
		"it from another address":            {"a", false, otherDevice, brokerAddress, "a", true},
		"it after a close":                   {"a", true, device, brokerAddress, "a", true},
		"it at another server":               {"a", false, device, otherBroker, "a", false},
		"another identifier":                 {"a", true, device, brokerAddress, "b", false},
		"a hidden identifier after a close":  {"a", true, device, brokerAddress, "", true},
		"a hidden one without a close":       {"a", false, device, brokerAddress, "", false},
		"a hidden one from another address":  {"a", true, otherDevice, brokerAddress, "", false},
		"an identifier after a hidden one":   {"", true, device, brokerAddress, "a", true},
		"it beside an open hidden one":       {"", false, device, brokerAddress, "a", false},
		"an address with an open connection": {"", false, device, brokerAddress, "", false},
		"an address that has closed one":     {"", true, device, brokerAddress, "", true},
		"that address at another server":     {"", true, device, otherBroker, "", false},
		"another address":                    {"", true, otherDevice, brokerAddress, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			atBothEnds(t, func(g *placeGateway) {
				old := g.connect(test.oldID)
				if test.oldHasClosed {
					old.ClientClosed()
				}
				next := g.open(test.from, test.to)
				if next.IsIdentified() || !old.IsIdentified() || old.HasID() != (test.oldID != "") {
					g.t.Errorf("the places are %+v and %+v", old, next)
				}
				g.identify(next, test.id, test.id != "")
				supersedes := test.waits && test.id != "" && test.id == test.oldID
				if next.Waits() != test.waits || old.IsAwaited() != test.waits || old.IsSuperseded() != supersedes {
					g.t.Errorf("the new one waits: %v; the old one is awaited: %v, and superseded: %v", next.Waits(), old.IsAwaited(), old.IsSuperseded())
				}
			})
		})
	}
}

func TestMQTTClientWithoutIdentifierWaitsOnlyAtTheServer(t *testing.T) {
	atBothEnds(t, func(g *placeGateway) {
		g.connect("").ClientClosed()
		if next := g.identify(g.open(device, brokerAddress), "", true); next.Waits() != (g.side == keepalive.Broker) {
			g.t.Errorf("it waits: %v", next.Waits())
		}
	})
}

func TestMQTTClientsWithAndWithoutIdentifierAreUnrelated(t *testing.T) {
	for _, ids := range [][2]string{{"a", ""}, {"", "a"}} {
		atBothEnds(t, func(g *placeGateway) {
			for _, id := range ids {
				g.identify(g.open(device, brokerAddress), id, true).ClientClosed()
			}
			g.wantWaiting("after both have closed")
		})
	}
}

func TestAbandonedHandshakeDoesNotHideAnUpload(t *testing.T) {
	g := newPlaceGateway(t, keepalive.Client)
	upload, abandoned := g.connect("a"), g.connect("")
	upload.stream.Write(g.now, make([]byte, 8<<10), stream.Delivery{})
	upload.ClientClosed()
	abandoned.ClientClosed()
	g.connect("")
	if !upload.IsAwaited() {
		t.Error("the next connection does not wait for the upload")
	}
}

// The hub has given up an attempt whose bytes were waiting in its stream, behind the upload.
func TestUploadOutlastsTheAttemptThatFollowedIt(t *testing.T) {
	for _, id := range []string{"", "a"} {
		g := newPlaceGateway(t, keepalive.Client)
		upload := g.connect(id)
		upload.ClientClosed()
		g.report(upload, placeStatus{State: placeEnded})
		attempt := g.connect(id)
		attempt.ClientClosed()
		g.end(attempt)
		g.open(device, brokerAddress).Identify(g.now, id, id != "")
		if !upload.IsAwaited() {
			t.Errorf("%q: the next connection does not follow the upload", id)
		}
	}
}

func TestUploadPause(t *testing.T) {
	for _, id := range []string{"", "a"} {
		g := newPlaceGateway(t, keepalive.Client)
		c := g.connect(id)
		want := func(when string, want time.Duration) {
			pause, hasUpload := g.UploadPause(g.now, netip.MustParseAddr(device), netip.MustParseAddrPort(brokerAddress))
			if pause != want || hasUpload != (want != stream.Never) {
				t.Errorf("%q, %s: got %v and %v", id, when, pause, hasUpload)
			}
		}
		write := func() { c.stream.Write(g.now, []byte("x"), stream.Delivery{}) }
		deliver := func() {
			g.carry()
			g.site.Heard(g.now, g.frames, rtt)
		}
		write()
		c.ClientClosed()
		want("before any byte has crossed", stream.Never)
		for range 2 {
			deliver()
			want("without waiting bytes", stream.Never)
			write()
			want("after progress", 0)
			g.sleep(time.Second)
			want("without progress", time.Second)
		}
	}
}

func TestHiddenAndVisibleIdentifiersLeaveNoEntry(t *testing.T) {
	for seed := range uint64(400) {
		random := rand.New(rand.NewPCG(seed, 0))
		g := newPlaceGateway(t, keepalive.Host(seed%2))
		for range 6 {
			id, from := []string{"", "a", "b"}[random.IntN(3)], []string{device, otherDevice}[random.IntN(2)]
			g.identify(g.open(from, brokerAddress), id, id != "")
			g.conns[random.IntN(len(g.conns))].ClientClosed()
		}
		for _, i := range random.Perm(len(g.conns)) {
			g.end(g.conns[i])
		}
		if g.Len() != 0 {
			t.Fatalf("seed %d leaves %d entries in the table", seed, g.Len())
		}
	}
}

func TestConnectionWithoutBytesHoldsNobodyUp(t *testing.T) {
	atBothEnds(t, func(g *placeGateway) {
		silent := g.open(device, brokerAddress)
		silent.ClientClosed()
		g.connect("")
		g.wantWaiting("after a close without bytes")
		if g.Len() != 0 {
			g.t.Errorf("the table has %d clients", g.Len())
		}
	})
}

// The server's end can identify two connections in the wrong order. The older one must not wait for the newer.
func TestOlderConnectionDoesNotTakeOver(t *testing.T) {
	g := newPlaceGateway(t, keepalive.Broker)
	older, newer := g.open(device, brokerAddress), g.connect("a")
	g.identify(older, "a", true)
	g.wantWaiting("after both are identified")
	third := g.connect("a")
	if older.IsSuperseded() || !newer.IsSuperseded() || !third.Waits() {
		t.Error("the third connection does not follow the second")
	}
}

func TestWaitLastsWhileThePredecessorMoves(t *testing.T) {
	atBothEnds(t, func(g *placeGateway) {
		old, next := g.connect("a"), g.connect("a")
		for progress := range int64(3) {
			g.sleep(patience - 1)
			g.wantWaiting("just before the timeout", next)
			g.report(old, placeStatus{Progress: progress + 1})
		}
		g.report(old, placeStatus{State: placeAwaitsNetwork})
		g.sleep(time.Hour)
		g.wantWaiting("during an outage", next)
		g.report(old, placeStatus{Progress: 9})
		g.sleep(patience - 1)
		g.report(old, placeStatus{Progress: 9})
		g.wantWaiting("after the outage", next)
		g.sleep(1)
		g.wantWaiting("at the timeout")
		if old.IsAwaited() {
			g.t.Error("the predecessor is still awaited")
		}
	})
}

func TestTimeoutBeginsWhenThePredecessorStopsWaiting(t *testing.T) {
	atBothEnds(t, func(g *placeGateway) {
		g.connect("a")
		g.connect("a")
		third := g.connect("a")
		g.sleep(patience)
		g.sleep(patience - 1)
		g.wantWaiting("after the first timeout", third)
		g.sleep(1)
		g.wantWaiting("after the second")
	})
}

func TestPredecessorLearnsWhetherItIsAwaited(t *testing.T) {
	g := newPlaceGateway(t, keepalive.Client)
	old, next := g.connect("a"), g.open(device, brokerAddress)
	next.Identify(g.now, "a", true)
	if !old.woken {
		t.Error("the predecessor was not woken")
	}
	g.end(next)
	if old.IsAwaited() {
		t.Error("a connection that has ended still waits")
	}
}

// The wait ends when the predecessor has written its bytes, so the streams must keep the order from there on.
func TestSuccessorsBytesLeaveLast(t *testing.T) {
	g := newPlaceGateway(t, keepalive.Client)
	old, next := g.connect("a"), g.connect("a")
	g.carry()
	old.stream.Write(g.now, make([]byte, 8<<10), stream.Delivery{})
	g.report(old, placeStatus{State: placeClear})
	next.stream.Write(g.now, []byte("x"), stream.Delivery{})
	for next.stream.Unsent() > 0 {
		g.site.Next(nil, g.now, g.frames+1, true)
		g.site.Next(nil, g.now, g.frames+1, false)
	}
	if n := old.stream.Unsent(); n > 0 {
		t.Errorf("the successor has overtaken %d bytes", n)
	}
}

// An unrelated upload from the same address must not hold a connection up for as long as it lasts.
func TestWaitForAnAddressEndsAfterItsLead(t *testing.T) {
	g := newPlaceGateway(t, keepalive.Client)
	old := g.connect("")
	reader := g.carry()
	reader.Connect(g.now, stream.Delivery{})
	write := func(n int) {
		for ; n > 0; g.site.Heard(g.now, g.frames, rtt) {
			n -= old.stream.Write(g.now, make([]byte, n), stream.Delivery{})
			g.carry()
			data, _ := reader.Peek()
			reader.Consume(g.now, len(data))
		}
		g.report(old, placeStatus{Progress: old.stream.Written()})
	}
	write(100)
	old.ClientClosed()
	next := g.connect("")
	write(MaxLeadOfAddress - 1)
	g.wantWaiting("one byte before the bound", next)
	write(1)
	g.wantWaiting("at the bound")
}

// Whatever the order of events, a connection waits exactly while an earlier one of its client can be overtaken.
func TestNoConnectionOvertakesAnEarlierOne(t *testing.T) {
	for seed := range uint64(400) {
		random := rand.New(rand.NewPCG(seed, 0))
		g := newPlaceGateway(t, keepalive.Host(seed%2))
		for step := 0; step < 40 && !t.Failed(); step++ {
			if len(g.conns) == 0 || random.IntN(3) == 0 {
				g.report(g.connect([]string{"a", "b"}[random.IntN(2)]), placeStatus{State: placeAwaitsNetwork})
			} else if c := g.conns[random.IntN(len(g.conns))]; c.stage == identified && random.IntN(3) == 0 {
				c.ClientClosed()
			} else if c.status.State != placeEnded {
				g.report(c, placeStatus{State: []placeState{placeClear, placeEnded, placeEnded}[random.IntN(3)]})
			} else if c.stage != removed {
				c.Remove()
			}
			var waiting []*conn
			isBusy := map[string]bool{}
			for _, c := range g.conns {
				if isBusy[c.client.id] {
					waiting = append(waiting, c)
				}
				isBusy[c.client.id] = isBusy[c.client.id] || c.status.State == placeAwaitsNetwork
			}
			g.wantWaiting("after a random event", waiting...)
		}
		for _, i := range random.Perm(len(g.conns)) {
			if g.conns[i].stage != removed {
				g.end(g.conns[i])
			}
		}
		if g.Len() != 0 || t.Failed() {
			t.Fatalf("seed %d leaves %d clients in the table", seed, g.Len())
		}
	}
}
