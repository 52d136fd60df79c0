package steer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/host/hostconns"
	"sheaf/engine/split/conntrack"
	"sheaf/internal/base/tcpsegment"
	"sheaf/parsers/ip"
)

const syn, ack, fin = header.TCPFlagSyn, header.TCPFlagAck, header.TCPFlagFin

var broker, device = endpoint("192.0.2.2:1883"), endpoint("10.1.0.10:4000")

// A testSite records what a Site does to its host.
type testSite struct {
	*Site
	t    *testing.T
	stop func()

	mu               sync.Mutex
	log              []string
	link             Link
	conns            []hostconns.Conn
	connsOnceSteered []hostconns.Conn // connsOnceSteered replaces conns at the next change of rules, unless it is nil.
	overridden       []netip.Prefix
	steerErr         error
	untrackErr       error
	lacksCtnetlink   bool
	isBlocked        atomic.Bool
	isFull           atomic.Bool
	isStarved        atomic.Bool
	// listings and lookups count the calls of List and Origin.
	listings, lookups atomic.Int64
	// notesUntrack and notesPrompts add those calls to the log.
	notesUntrack, notesPrompts bool
	// stall is open while the gateway is stuck.
	stall chan struct{}
}

func runSite(t *testing.T, orphaned []netip.AddrPort, test func(*testSite)) {
	synctest.Test(t, func(t *testing.T) {
		s, start := &testSite{t: t}, time.Now()
		s.Site = New(Config{
			Clock: func() time.Duration { return time.Since(start) }, Log: slog.New(slog.DiscardHandler), Orphaned: orphaned,
			IsOwn: func(a netip.Addr) bool { return a.String() == "198.51.100.2" },
			Hub:   testHub{s}, Rules: testHost{s}, Conns: testHost{s}, Overrides: testHost{s},
			ToClient: s.notePacket, Reset: s.noteReset,
			Probe: s.probe, ToHost: s.notePacket,
			OnProblem: func() {},
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		s.stop = func() {
			cancel()
			running.Wait()
		}
		defer s.stop()
		if orphaned != nil {
			s.link.Down = true
			s.conns = []hostconns.Conn{tracked(device, ""), tracked(endpoint("10.1.0.11:1"), "198.51.100.2:9")}
			s.Configure(newSurvey(broker))
		}
		running.Go(func() { s.Run(ctx) })
		time.Sleep(time.Millisecond)
		test(s)
	})
}

// A testHub answers every ping.
type testHub struct{ site *testSite }

func (h testHub) Link() Link               { return h.site.currentLink() }
func (h testHub) State() pathrace.Link     { return h.Link().Link }
func (testHub) Ping(context.Context) error { return nil }
func (testHub) Forget(netip.AddrPort)      {}

// A testHost has the rules and the connections of a testSite.
type testHost struct{ site *testSite }

func (h testHost) Steer(_ netip.AddrPort, sources []netip.Prefix, allOwn bool) error {
	h.site.note("rules:%d%s", len(sources), map[bool]string{true: "+own"}[allOwn])
	h.site.mu.Lock()
	defer h.site.mu.Unlock()
	if h.site.connsOnceSteered != nil {
		h.site.conns = h.site.connsOnceSteered
		h.site.connsOnceSteered = nil
	}
	return h.site.steerErr
}

func (h testHost) List(yield func(hostconns.Conn)) {
	h.site.mu.Lock()
	conns := h.site.conns
	h.site.listings.Add(1)
	h.site.mu.Unlock()
	for _, c := range conns {
		yield(c)
	}
}

func (h testHost) Origin(translated, server netip.AddrPort) netip.AddrPort {
	h.site.mu.Lock()
	defer h.site.mu.Unlock()
	h.site.lookups.Add(1)
	for _, c := range h.site.conns {
		if cmp.Or(c.Translated, c.Client) == translated && c.Server == server && !h.site.lacksCtnetlink {
			return c.Client
		}
	}
	return netip.AddrPort{}
}

func (h testHost) Untranslate(hostconns.Conn) error {
	return map[bool]error{true: errors.ErrUnsupported}[h.site.lacksCtnetlink]
}

func (h testHost) Untrack(c hostconns.Conn) error {
	if h.site.lacksCtnetlink {
		return errors.ErrUnsupported
	}
	if h.site.notesUntrack {
		h.site.note("untrack:%v", c.Client)
	}
	return h.site.untrackErr
}

func tracked(client netip.AddrPort, translated string) hostconns.Conn {
	c := hostconns.Conn{Client: client, Server: broker, Target: broker}
	c.Translated, _ = netip.ParseAddrPort(translated)
	return c
}

func (s *testSite) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = append(s.log, fmt.Sprintf(format, args...))
}

// failSteering sets the result of the next changes of rules.
func (s *testSite) failSteering(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.steerErr = err
}

func (s *testSite) notePacket(packet []byte) {
	var h ip.Header
	_ = h.Parse(packet)
	segment := header.TCP(h.Payload())
	text := strings.ReplaceAll(segment.Flags().String(), " ", "")
	if text == "R" {
		text += fmt.Sprint(segment.SequenceNumber())
	}
	s.note("%s>%v", text, h.Dst())
}

func (s *testSite) currentLink() Link {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.link
}

// noteReset passes the client's reset back to the site, as the gateway does.
func (s *testSite) noteReset(c conntrack.Conn) {
	s.probe()
	s.note("R%d>%v R%d>%v", c.RemoteExpects, c.Remote.Addr(), c.LocalExpects, c.Local.Addr())
	s.Route(s.now(), parsed(c.Local, header.TCPFlagRst, c.RemoteExpects, 0))
}

// want checks what the site has done until a time has passed.
func (s *testSite) want(after time.Duration, want string) {
	s.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(s.log, " "); got != want {
		s.t.Errorf("got  %s\nwant %s", got, want)
	}
	s.log = nil
}

func parsed(from netip.AddrPort, flags header.TCPFlags, seq, acked uint32) *ip.Header {
	var h ip.Header
	_ = h.Parse(tcpsegment.Append(nil, from.Addr(), broker.Addr(), &header.TCPFields{
		SrcPort: from.Port(), DstPort: broker.Port(), SeqNum: seq, AckNum: acked, DataOffset: header.TCPMinimumSize, Flags: flags,
	}))
	return &h
}

func (s *testSite) send(from netip.AddrPort, flags header.TCPFlags, seq, acked uint32, want Verdict) {
	s.t.Helper()
	if got := s.Route(s.now(), parsed(from, flags, seq, acked)); got != want {
		s.t.Errorf("%v from %v: verdict %d, want %d", flags, from, got, want)
	}
}

// open adopts the broker, and opens a connection whose hosts expect 101 and 501.
func (s *testSite) open() {
	s.Configure(newSurvey(broker))
	s.want(sec, "rules:2 rules:2")
	s.send(device, syn, 100, 0, ToHub)
	s.send(device, ack, 101, 501, ToHub)
}

func TestDirectConnectionsAreReset(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		redirected := tracked(endpoint("10.1.0.12:1"), "")
		redirected.Target = endpoint("10.1.0.1:4748")
		s.conns = []hostconns.Conn{tracked(device, "198.51.100.2:9"), tracked(endpoint("10.1.9.10:1"), ""), redirected}
		s.Configure(newSurvey(broker))
		s.want(handshakeTime, "rules:2 SA>10.1.0.10")
		s.send(device, ack, 7, 900, Taken)
		s.want(0, "R900>10.1.0.10")
		s.send(device, syn, 100, 0, ToHub) // The new connection has the same port, and must not be prompted.
		s.want(3*sec, "rules:2")
	})
}

func TestPromptsWithoutCtnetlink(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.conns, s.lacksCtnetlink = []hostconns.Conn{tracked(device, "198.51.100.2:9")}, true
		s.Configure(newSurvey(broker))
		s.want(handshakeTime, "rules:2 SA>198.51.100.2 SA>10.1.0.10")
		s.want(roundTime, "SA>198.51.100.2 SA>10.1.0.10 S>10.1.0.10")
	})
}

func TestOwnDirectConnectionIsReset(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		own := endpoint("198.51.100.2:5000")
		s.conns = []hostconns.Conn{tracked(own, ""), tracked(own, "")}
		s.Configure(newSurvey(broker))
		s.want(handshakeTime, "rules:2 rules:2+own SA>198.51.100.2")
		s.send(own, ack, 7, 900, Taken)
		s.want(3*sec, "R900>198.51.100.2 SA>198.51.100.2 SA>198.51.100.2 rules:2")
	})
}

// connectDirectly adds a device's direct connection to those that the kernel knows.
func (s *testSite) connectDirectly(port uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = append(slices.Clip(s.conns), tracked(netip.AddrPortFrom(device.Addr(), port), ""))
}

func TestReturningTunnelResetsNoHandshake(t *testing.T) {
	const prompt = " SA>10.1.0.10"
	runSite(t, nil, func(s *testSite) {
		s.setDown(true)
		s.Configure(newSurvey(broker))
		s.connectDirectly(1)
		s.setDown(false)
		s.want(sec, "")
		s.connectDirectly(2)
		s.want(handshakeTime, "")
		s.want(handshakeTime-sec+2*stepInterval, "rules:2"+prompt+prompt)
	})
}

func TestWaitForALullIsBounded(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.setDown(true)
		s.Configure(newSurvey(broker))
		s.setDown(false)
		for port := range uint16(maxLullWait / sec) {
			s.connectDirectly(port)
			s.want(sec, "")
		}
		time.Sleep(2 * stepInterval)
		if !s.Carries(broker) {
			t.Error("the site is still waiting")
		}
	})
}

// A restarted site hears from its hub of the lost connections at once, which may be before the server has entered.
func TestHubMaySendBeforeTheServerEnters(t *testing.T) {
	for _, isDeclined := range []bool{false, true} {
		s := New(Config{Clock: func() time.Duration { return 1 }, Log: slog.New(slog.DiscardHandler), OnProblem: func() {}})
		survey := newSurvey(broker)
		if isDeclined {
			survey.Subnets = nil
		}
		s.Configure(survey)
		if s.Has(broker) == isDeclined || s.Carries(broker) {
			t.Errorf("declined: %v; the hub may send: %v; the tunnel carries: %v", isDeclined, s.Has(broker), s.Carries(broker))
		}
	}
}

func TestGivingBack(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		s.Configure(newSurvey())
		s.want(handshakeTime, "R101>192.0.2.2 R501>10.1.0.10")
		s.send(device, ack, 101, 600, Taken)
		s.send(device, syn, 200, 0, Taken)
		s.want(roundTime, "R600>10.1.0.10 R0>10.1.0.10 rules:0")
		if !s.Has(broker) || s.Carries(broker) || s.Status() != nil {
			t.Error("the hub's late packets must be accepted, and nothing else")
		}
		s.want(retirement, "")
		s.send(device, syn, 200, 0, Unrelated)
	})
}

func TestStopResetsBeforeTheRulesGo(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		s.stop()
		s.want(0, "R101>192.0.2.2 R501>10.1.0.10 rules:0")
	})
}

func TestChangedPlan(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		survey := newSurvey(broker)
		survey.Subnets = append(survey.Subnets, prefix("10.1.1.0/24"))
		s.Configure(survey)
		s.want(sec, "rules:3 rules:3")
		survey.Servers[0].TLS = true
		s.Configure(survey)
		s.want(sec, "R101>192.0.2.2 R501>10.1.0.10 rules:3 rules:3")
		s.send(device, syn, 300, 0, ToHub)
		survey.Subnets = survey.Subnets[:1]
		s.Configure(survey)
		s.want(sec, "R301>192.0.2.2 R0>10.1.0.10 rules:1 rules:1")
	})
}

func TestOrphansAreResetWithoutAHub(t *testing.T) {
	runSite(t, []netip.AddrPort{broker}, func(s *testSite) {
		s.want(3*sec, "rules:2 SA>10.1.0.10 SA>10.1.0.10 SA>10.1.0.10 rules:0")
	})
}

// After a crash of the gateway, a server may go on sending to a client that has forgotten the connection.
func TestResetOfAnUnknownConnectionReachesItsServer(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.Configure(newSurvey(broker))
		s.want(sec, "rules:2 rules:2")
		if !s.IsForHost(broker, device, fin|ack) {
			t.Error("the server's FIN does not reach the client")
		}
		s.send(device, header.TCPFlagRst, 101, 0, ToHub)
	})
}

func TestHostFaults(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		time.Sleep(2 * sec)
		s.send(endpoint("198.51.100.2:9"), syn, 1, 0, Taken)
		s.want(sec, "R0>198.51.100.2 R101>192.0.2.2 R501>10.1.0.10 rules:0")
		if want := "cannot adopt 192.0.2.2:1883: a NAT rule changes the devices' address to 198.51.100.2"; !strings.HasPrefix(s.Problem(), want) {
			t.Errorf("the problem is %q", s.Problem())
		}
		s.failSteering(errors.New("no memory"))
		time.Sleep(minHoldDown + sec)
		if s.Carries(broker) || !strings.HasSuffix(s.Problem(), "no memory") {
			t.Errorf("the problem is %q", s.Problem())
		}
		s.failSteering(nil)
		s.connectDirectly(1)
		time.Sleep(2*minHoldDown + handshakeTime)
		if !s.Carries(broker) || s.Problem() != "" {
			t.Errorf("the problem is still %q", s.Problem())
		}
	})
}

func TestFullTableResetsNoConnection(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		other := func(port uint16) netip.AddrPort { return netip.AddrPortFrom(device.Addr().Next(), port) }
		for port := range uint16(maxFlows - 1) {
			s.send(other(port), syn, 1, 0, ToHub)
		}
		s.send(other(60000), ack, 2, 2, Taken)
		s.send(other(60001), syn, 1, 0, ToHub)
		s.send(other(60001), ack|fin, 2, 2, ToHub)
		time.Sleep(endedTimeout)
		s.send(other(60002), syn, 1, 0, ToHub)
		if !s.server(broker).knows(tracked(device, "")) || len(s.server(broker).flows.flows) != 2 {
			t.Error("only the abandoned attempts must make room")
		}
	})
}

func TestRouteDoesNotAllocate(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.open()
		h := parsed(device, ack, 101, 501)
		if n := testing.AllocsPerRun(100, func() { s.Route(sec, h) }); n != 0 {
			t.Errorf("%v allocations", n)
		}
	})
}
