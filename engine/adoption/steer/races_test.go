package steer

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/ways/dialogue"
	"sheaf/internal/base/carryover"
	"sheaf/netstack"
)

func (s *testSite) paths() *Paths {
	return &Paths{
		Terminator: testTerminator{s}, Tunnel: deadTunnel{s}, Direct: directPath{s}, Streams: idleStreams{},
		IsConfined: func(netip.Addr) bool { return false },
	}
}

// enablePaths lets the gateway end connections. The tunnel never carries one, and the direct path answers at once.
func (s *testSite) enablePaths() {
	s.cfg.Paths = s.paths()
	s.Configure(newSurvey(broker))
	s.want(sec, "rules:2 rules:2")
}

type testTerminator struct{ site *testSite }

func (testTerminator) Start() error                         { return nil }
func (t testTerminator) CanAccept(netip.Addr) bool          { return !t.site.isBlocked.Load() }
func (t testTerminator) HasRoom() bool                      { return !t.site.isFull.Load() }
func (testTerminator) IsGateway(client netip.AddrPort) bool { return client.Port() == 12000 }
func (testTerminator) Splice(_, b netstack.Stream)          { b.Close() }

type deadTunnel struct{ site *testSite }

func (deadTunnel) Dial(context.Context, netip.AddrPort, netip.AddrPort, bool) (pathrace.Leg, error) {
	return nil, netstack.ErrNoAnswer
}

func (deadTunnel) SearchHub()                               {}
func (deadTunnel) DiscardUnsent(netip.Addr, netip.AddrPort) {}

func (deadTunnel) UploadPause(netip.Addr, netip.AddrPort) (time.Duration, bool) { return 0, false }

func (t deadTunnel) Prompt(client, _ netip.AddrPort) {
	if t.site.notesPrompts {
		t.site.note("prompt:%v", client)
	}
}

type directPath struct{ site *testSite }

func (d directPath) Dial(context.Context, netip.AddrPort, netip.AddrPort) (pathrace.Leg, error) {
	if d.site.isStarved.Load() {
		return nil, syscall.EMFILE
	}
	return new(greeter), nil
}

type idleStreams struct{}

func (idleStreams) IsFull() bool                      { return false }
func (idleStreams) TerminatesTLS(netip.AddrPort) bool { return false }

// A greeter is a connection that yields one byte, and then ends.
type greeter struct {
	hosttcp.State // The races call only those methods that follow.
	hasGreeted    bool
}

func (g *greeter) TryRead([]byte) (int, error) {
	if g.hasGreeted {
		return 0, io.EOF
	}
	g.hasGreeted = true
	return 1, nil
}

func (*greeter) WaitRead() error   { return nil }
func (*greeter) Send([]byte) error { return nil }
func (*greeter) CloseWrite() error { return nil }
func (*greeter) Reset()            {}
func (*greeter) Close()            {}

func (*greeter) Parts() []carryover.Part                      { return nil }
func (*greeter) Flush()                                       {}
func (*greeter) Unacknowledged() int                          { return 0 }
func (*greeter) HasPeerEnded() bool                           { return false }
func (*greeter) SetKeepAliveConfig(net.KeepAliveConfig) error { return nil }
func (*greeter) KeepsOrder() bool                             { return false }
func (*greeter) Attach(hosttcp.Conn)                          {}
func (*greeter) ShowContent(*dialogue.Watcher)                {}
func (*greeter) IsComputing() bool                            { return false }

// A request is that of the device. Its handshake fails with err.
type request struct{ err error }

func (request) Addrs() (client, server netip.AddrPort) { return device, broker }
func (r request) Accept() (netstack.Stream, error)     { return new(greeter), r.err }
func (request) Refuse(error)                           {}

func (request) WhileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func (s *testSite) setDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.link.Down = down
	s.Wake()
}

func TestRulesOutlastAnOutage(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		probe := endpoint("10.99.0.2:12000")
		s.send(device, syn, 100, 0, ToStack)
		s.send(device, ack, 101, 501, ToStack)
		s.send(probe, syn, 1, 0, ToHub)
		if s.IsForHost(broker, device, ack) || s.IsForHost(broker, endpoint("10.1.0.99:1"), ack) || !s.IsForHost(broker, probe, syn|ack) {
			t.Error("only the probe must get the hub's packets")
		}
		s.setDown(true)
		s.want(time.Hour, "")
		s.send(endpoint("10.1.0.11:1"), syn, 1, 0, ToStack)
		s.Serve(s.t.Context(), request{})
		s.want(sec, "R2>192.0.2.2 R0>10.99.0.2")
		if devices, why := s.Direct(); devices != 1 || why != "the tunnel is down" || s.Problem() != "" {
			t.Errorf("%d devices are direct, because %q; the problem is %q", devices, why, s.Problem())
		}
	})
}

func TestBlockedGatewayGivesTheServerBackInAnOutage(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		s.isBlocked.Store(true)
		s.send(device, syn, 100, 0, ToHub)
		s.send(device, ack, 101, 501, ToHub)
		s.setDown(true)
		s.want(outageGrace+sec, "R101>192.0.2.2 R501>10.1.0.10 rules:0")
	})
}

// The gateway's port turns out to be blocked while a device is repeating its SYN.
func TestBlockedPortStrandsNoSubnet(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		s.repeatSYN(stuckRepeats, ToStack)
		s.isBlocked.Store(true)
		s.want(time.Minute, "")
		s.send(device, syn, 100, 0, ToHub)
	})
}

func TestClosingSiteTakesNoConnection(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		s.send(device, syn, 100, 0, ToStack)
		s.Close()
		s.send(device, ack, 101, 501, ToStack)
		s.send(endpoint("10.1.0.11:1"), syn, 1, 0, Taken)
		s.want(0, "R0>10.1.0.11")
	})
}

func TestFullSiteStrandsNoDevice(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		s.isFull.Store(true)
		s.send(device, syn, 100, 0, ToHub)
		s.send(device, ack, 101, 501, ToHub)
		s.setDown(true)
		s.want(time.Minute, "")
		s.Serve(s.t.Context(), request{})
		s.want(sec, "R101>192.0.2.2 R501>10.1.0.10")
		s.send(device, syn, 200, 0, ToHub)
		s.want(sec, "R201>192.0.2.2 R0>10.1.0.10 rules:0")
	})
}

// The site would otherwise reset the connection in an outage, although it has the direct path.
func TestConnectionEndsInTheGatewayThatAnswersItsFirstSYN(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		s.send(device, syn, 100, 0, ToStack)
		s.isFull.Store(true)
		s.send(device, syn, 100, 0, ToHub)
		s.server(broker).answer(device)
		s.send(device, ack, 101, 501, ToStack)
	})
}

func TestSiteWithoutDescriptorsStrandsNoDevice(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		s.isStarved.Store(true)
		s.send(device, syn, 100, 0, ToStack)
		s.want(time.Minute, "") // The tunnel needs no descriptor.
		s.setDown(true)
		s.Serve(s.t.Context(), request{})
		s.want(sec, "R101>192.0.2.2 R0>10.1.0.10 rules:0")
		s.setDown(false)
		s.want(sec, "")
		s.wantProblem("no file descriptors")
		s.want(minHoldDown+sec, "rules:2 rules:2")
	})
}

// repeatSYN makes the device repeat a SYN that has been answered, in the stack or by the server.
func (s *testSite) repeatSYN(times int, verdict Verdict) {
	s.send(device, syn, 100, 0, verdict)
	if verdict == ToStack {
		s.Serve(s.t.Context(), request{errors.New("no ACK")})
	} else {
		s.IsForHost(broker, device, syn|ack)
	}
	for range times {
		s.send(device, syn, 100, 0, verdict)
	}
}

func TestSubnetWithoutRepliesIsGivenBack(t *testing.T) {
	for _, verdict := range []Verdict{ToStack, ToHub} {
		runSite(t, nil, func(s *testSite) {
			if verdict == ToStack {
				s.enablePaths()
			} else {
				s.Configure(newSurvey(broker))
				s.want(sec, "rules:2 rules:2")
			}
			for _, suspension := range []time.Duration{minSuspension, 2 * minSuspension} {
				s.repeatSYN(stuckRepeats-1, verdict)
				s.want(time.Minute, "")
				s.send(device, syn, 100, 0, verdict)
				s.want(keepaliveTimeout+sec, "R101>192.0.2.2 R0>10.1.0.10 rules:1 rules:1")
				if want := "handshakes from 10.1.0.0/24 do not complete"; !strings.Contains(s.Problem(), want) {
					t.Errorf("the problem is %q", s.Problem())
				}
				s.want(suspension-2*sec, "")
				s.want(pollInterval+2*sec, "rules:2 rules:2")
			}
		})
	}
}

func TestOneDeafDeviceCostsTheOthersNothing(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		for i := range uint16(maxKeepalives + 1) {
			witness := netip.AddrPortFrom(device.Addr().Next(), i)
			s.send(witness, syn, 1, 0, ToStack)
			s.send(witness, ack, 2, 2, ToStack)
		}
		s.repeatSYN(stuckRepeats, ToStack)
		s.want(sec, strings.TrimSpace(strings.Repeat("A>10.1.0.11 ", maxKeepalives)))
		s.send(netip.AddrPortFrom(device.Addr().Next(), 0), ack, 2, 2, ToStack)
		s.want(time.Minute, "")
	})
}

func TestOwnProgramIsNoWitnessForItsSubnet(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.cfg.IsOwn = func(a netip.Addr) bool { return a == router.Addr() }
		s.enablePaths()
		s.send(router, syn, 1, 0, ToStack)
		s.repeatSYN(stuckRepeats, ToStack)
		s.send(router, ack, 2, 2, ToStack)
		time.Sleep(keepaliveTimeout + sec)
		s.wantProblem("handshakes from 10.1.0.0/24 do not complete")
	})
}

func TestStuckClientsAreBounded(t *testing.T) {
	var v server
	for i := range byte(maxStuck + 1) {
		v.countRepeat(netip.AddrFrom4([4]byte{10, 1, 0, i}))
	}
	first := netip.MustParseAddr("10.1.0.0")
	v.countRepeat(first)
	if len(v.repeats) != maxStuck || v.repeats[first] != 2 {
		t.Errorf("%d clients are counted, the first one %d times", len(v.repeats), v.repeats[first])
	}
}

func TestFirewallChangeIsNoticed(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.enablePaths()
		var hasReloaded atomic.Bool
		survey := newSurvey(broker)
		survey.Blocked = func(subnet netip.Prefix, _ netip.AddrPort) error {
			return map[bool]error{true: errors.New("no rule")}[hasReloaded.Load() && subnet.Contains(device.Addr())]
		}
		s.conns = append(s.conns, tracked(device, "198.51.100.2:9"), tracked(endpoint("10.1.9.10:1"), ""))
		s.Configure(survey)
		hasReloaded.Store(true)
		s.want(pollInterval+sec, "rules:1 rules:1")
		if devices, why := s.Direct(); devices != 1 || why != "no rule" {
			t.Errorf("%d devices are direct, because %q", devices, why)
		}
	})
}

func TestWaitingDeviceGetsTheDirectPathsNAT(t *testing.T) {
	const reset = "R101>192.0.2.2 R0>10.1.0.10 "
	for want, event := range map[string]func(*testSite){
		reset + "rules:1 untrack:10.1.0.10:4000 rules:1": func(s *testSite) { s.repeatSYN(stuckRepeats, ToStack) },
		reset + "rules:0 untrack:10.1.0.10:4000": func(s *testSite) {
			s.repeatSYN(0, ToStack)
			s.Configure(newSurvey())
		},
		"R101>192.0.2.2 R501>10.1.0.10 rules:0": func(s *testSite) {
			s.repeatSYN(0, ToStack)
			s.send(device, ack, 101, 501, ToStack)
			s.Configure(newSurvey())
		},
	} {
		runSite(t, nil, func(s *testSite) {
			s.notesUntrack = true
			s.enablePaths()
			event(s)
			s.want(keepaliveTimeout+sec, want)
		})
	}
}

func TestIdleLegsArePromptedWhenTheHubReturns(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.notesPrompts = true
		s.enablePaths()
		s.send(device, syn, 100, 0, ToStack)
		s.send(device, ack, 101, 501, ToStack)
		s.send(endpoint("10.1.0.11:1"), syn, 1, 0, ToStack)
		s.want(time.Minute, "")
		s.setDown(true)
		s.mu.Lock()
		s.link.Since = time.Now()
		s.mu.Unlock()
		s.want(time.Minute, "")
		s.setDown(false)
		s.want(time.Minute, "prompt:10.1.0.10:4000")
	})
}
