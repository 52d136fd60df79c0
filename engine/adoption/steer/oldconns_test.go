package steer

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/host/hostconns"
	"sheaf/internal/base/tcpsegment"
	"sheaf/internal/testbed/logtest"
	"sheaf/parsers/ip"
)

const (
	rst = header.TCPFlagRst
	// entering is what a site does to move a device that does not answer its prompts.
	entering = "rules:2 SA>10.1.0.10 SA>10.1.0.10 SA>10.1.0.10 rules:2"
)

// A testPath logs each reset that takes the direct path, with its sequence number and its port after NAT.
type testPath struct {
	site        *testSite
	hasUnlisted bool
	err         error
}

func (p *testPath) Reset(c hostconns.Conn, next, _ uint32) error {
	if p.err == nil {
		p.site.note("direct:R%d:%v", next, c.Translated.Port())
	}
	return p.err
}

func (p *testPath) MayBeUnlisted(netip.Addr, netip.AddrPort) bool { return p.hasUnlisted }

// adoptWith adopts the broker on a host that has a direct path and some connections.
func (s *testSite) adoptWith(path *testPath, conns ...hostconns.Conn) {
	path.site = s
	s.Site.mu.Lock()
	s.cfg.Direct = path
	s.Site.mu.Unlock()
	s.track(conns...)
	s.Configure(newSurvey(broker))
}

// addSubnet makes the server enter again.
func (s *testSite) addSubnet() {
	survey := newSurvey(broker)
	survey.Subnets = append(survey.Subnets, prefix("10.1.1.0/24"))
	s.Configure(survey)
	s.skip(time.Minute)
}

// skip discards what the site has done until a time has passed.
func (s *testSite) skip(after time.Duration) (log string) {
	time.Sleep(after)
	s.mu.Lock()
	defer s.mu.Unlock()
	log = strings.Join(s.log, " ")
	s.log = nil
	return log
}

func TestServerIsResetBeforeASleepingClient(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.adoptWith(&testPath{}, tracked(device, "198.51.100.2:9"))
		s.want(time.Hour, entering)
		s.send(device, ack, 7, 900, Taken)
		s.send(device, ack, 20, 900, Taken) // The server has not received the first segment's bytes.
		s.want(2*stepInterval, "direct:R7:9 R900>10.1.0.10")
		s.send(device, ack, 30, 901, Taken)
		s.send(device, rst, 7, 0, Taken)
		s.want(2*stepInterval, "R901>10.1.0.10")
		s.send(device, rst, 5, 0, Taken) // The server has asked the client for another number.
		s.want(2*stepInterval, "direct:R5:9")
		s.want(time.Minute, "direct:R5:9")
		s.send(device, ack, 30, 901, Taken)
		s.want(time.Minute, "R901>10.1.0.10")
	})
}

func TestOwnProgramIsResetBeforeItsServer(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		own := endpoint("198.51.100.2:5000")
		s.adoptWith(&testPath{}, tracked(own, ""))
		s.want(handshakeTime, "rules:2 rules:2+own SA>198.51.100.2")
		s.send(own, ack, 7, 900, Taken)
		s.want(3*stepInterval, "R900>198.51.100.2 direct:R7:0")
	})
}

func TestDeviceMovesIfTheKernelRefusesTheReset(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		var log logtest.Buffer
		s.Site.mu.Lock()
		s.cfg.Log = log.Logger()
		s.Site.mu.Unlock()
		s.adoptWith(&testPath{err: errors.New("not permitted")}, tracked(device, "198.51.100.2:9"))
		s.want(time.Minute, entering)
		s.send(device, ack, 7, 900, Taken)
		s.want(2*stepInterval, "R900>10.1.0.10")
		s.want(time.Minute, "")
		s.connect(device)
		s.wantProblem("")
		if n := log.Count("not permitted"); n != 1 {
			t.Errorf("the log has the error %d times, want once:\n%s", n, &log)
		}
	})
}

func TestNewConnectionEndsTheResetsOfItsPort(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.adoptWith(&testPath{hasUnlisted: true})
		s.want(sec, "rules:2 rules:2")
		s.send(device, ack, 7, 900, Taken)
		s.want(2*stepInterval, "direct:R7:0 R900>10.1.0.10")
		s.connect(device)
		s.want(2*sec, "")
	})
}

func TestOnlyDirectConnectionsAreResetAtTheServer(t *testing.T) {
	outsider := endpoint("10.1.9.10:1")
	for name, test := range map[string]struct {
		conns                  []hostconns.Conn
		hasUnlisted, wasKilled bool
		from                   netip.AddrPort
		want                   bool
	}{
		"routed":                    {conns: []hostconns.Conn{tracked(device, "")}, from: device, want: true},
		"untracked":                 {hasUnlisted: true, from: device, want: true},
		"stray segment behind NAT":  {from: device},
		"another LAN":               {conns: []hostconns.Conn{tracked(outsider, "")}, hasUnlisted: true, from: outsider},
		"lost in a crash":           {conns: []hostconns.Conn{tracked(device, "")}, wasKilled: true, from: device},
		"masqueraded after a crash": {conns: []hostconns.Conn{tracked(device, "198.51.100.2:9")}, wasKilled: true, from: device, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				if test.wasKilled {
					s.cfg.Orphaned = []netip.AddrPort{broker}
				}
				s.adoptWith(&testPath{hasUnlisted: test.hasUnlisted}, test.conns...)
				s.skip(time.Minute)
				s.send(test.from, ack, 7, 900, Taken)
				log := s.skip(time.Minute)
				if strings.Contains(log, "direct:") != test.want || !strings.Contains(log, "R900>") {
					t.Errorf("the site has sent %q; want the client's reset, and the server's: %t", log, test.want)
				}
			})
		})
	}
}

// The client's answer has the sequence number of the prompt, which the server would not accept.
func TestClientWithoutTheConnectionCausesNoReset(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.adoptWith(&testPath{}, tracked(device, "198.51.100.2:9"))
		s.want(time.Minute, entering)
		var prompt ip.Header
		_ = prompt.Parse(tcpsegment.AppendSYN(nil, broker, device, true))
		s.Route(s.now(), parsed(device, rst, header.TCP(prompt.Payload()).AckNumber(), 0))
		s.want(time.Minute, "")
	})
}

func TestOldConnectionKeepsItsNATUntilItExpires(t *testing.T) {
	for sleep, want := range map[time.Duration]string{
		oldConnLifetime - time.Minute: "direct:R7:9 R900>10.1.0.10",
		oldConnLifetime + time.Minute: "direct:R7:0 R900>10.1.0.10",
	} {
		runSite(t, nil, func(s *testSite) {
			s.adoptWith(&testPath{}, tracked(device, "198.51.100.2:9"))
			s.want(time.Minute/2, entering)
			s.track(tracked(device, "")) // The site has removed the NAT.
			s.want(sleep, "")
			s.addSubnet()
			s.send(device, ack, 7, 900, Taken)
			s.want(2*stepInterval, want)
		})
	}
}

func TestConnectionMissingFromAFullTableSurvivesANewSubnet(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.adoptWith(&testPath{hasUnlisted: true})
		for port := range uint16(maxFlows) {
			s.send(netip.AddrPortFrom(device.Addr().Next(), port), syn, 1, 0, ToHub)
		}
		s.connect(device)
		s.track(tracked(device, ""))
		s.addSubnet()
		s.send(device, ack, 101, 501, ToHub)
	})
}

func TestOldConnectionsAreBounded(t *testing.T) {
	var table oldTable
	put := func(port int) bool {
		return table.put(oldConn{conn: tracked(netip.AddrPortFrom(device.Addr(), uint16(port)), ""), due: sec})
	}
	for port := range maxFlows {
		put(port)
	}
	if hasRoom, replaces := put(maxFlows), put(0); hasRoom || !replaces {
		t.Errorf("a full table takes another connection: %t, and a known one: %t; want only the latter", hasRoom, replaces)
	}

	for step := range maxFlows / resetsPerStep {
		want := sec
		if step == maxFlows/resetsPerStep-1 {
			want += roundTime
		}
		if due, deadline := table.takeDue(sec); len(due) != resetsPerStep || deadline != want {
			t.Fatalf("step %d has %d resets and the deadline %v, want %d and %v", step, len(due), deadline, resetsPerStep, want)
		}
	}
}
