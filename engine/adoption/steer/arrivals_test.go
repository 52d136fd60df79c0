package steer

import (
	"errors"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/engine/host/hostconns"
)

const notForwarded = "packets from 10.1.0.0/24 do not reach the gateway"

// router is a program that uses the host's address in the devices' subnet.
var router = endpoint("10.1.0.1:4000")

// A testKernel keeps the watches of one server.
type testKernel struct {
	mu        sync.Mutex
	forwarded map[netip.Prefix]int64
	err       error
}

// watchPackets gives the site a kernel that watches packets, and adopts the broker.
func (s *testSite) watchPackets(isFirewallUnread bool, err error) *testKernel {
	k := &testKernel{forwarded: map[netip.Prefix]int64{}, err: err}
	s.Site.mu.Lock()
	s.cfg.IsOwn = func(a netip.Addr) bool { return a == masqueraded.Addr() || a == router.Addr() }
	s.cfg.Forwards, s.cfg.IsFirewallUnread = k, func() bool { return isFirewallUnread }
	s.Site.mu.Unlock()
	s.Configure(newSurvey(broker))
	return k
}

func (k *testKernel) LastForwarded(from netip.Prefix, _ netip.AddrPort) (int64, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := k.forwarded[from]
	k.forwarded[from] = last
	return last, k.err
}

func (k *testKernel) Unwatch(from netip.Prefix, _ netip.AddrPort) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.forwarded, from)
}

func (k *testKernel) watches() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.forwarded)
}

// forward makes the host try to forward a number of a client's packets, each followed by a pause.
func (k *testKernel) forward(client netip.AddrPort, packets int, pause time.Duration) {
	for range packets {
		k.mu.Lock()
		var longest netip.Prefix
		for p := range k.forwarded {
			if p.Contains(client.Addr()) && p.Bits() > longest.Bits() {
				longest = p
			}
		}
		if longest.IsValid() {
			k.forwarded[longest] = time.Now().Unix()
		}
		k.mu.Unlock()
		time.Sleep(pause)
	}
}

func (s *testSite) wantProblem(want string) {
	s.t.Helper()
	if got := s.Problem(); !strings.Contains(got, want) || want == "" && got != "" {
		s.t.Errorf("the problem is %q, want %q", got, want)
	}
}

func (s *testSite) connect(client netip.AddrPort) {
	s.send(client, syn, 100, 0, ToHub)
	s.send(client, ack, 101, 501, ToHub)
	time.Sleep(2 * stepInterval)
}

func neighbour(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, 0, byte(100 + i)}), 1)
}

func TestSubnetWhosePacketsAreDroppedIsGivenBack(t *testing.T) {
	for _, isFirewallUnread := range []bool{false, true} {
		runSite(t, nil, func(s *testSite) {
			k := s.watchPackets(isFirewallUnread, nil)
			for _, suspension := range []time.Duration{minSuspension, 2 * minSuspension} {
				s.want(sec, "rules:2 rules:2")
				k.forward(device, minDrops-1, sec)
				s.want(time.Hour, "") // The device is asleep.
				k.forward(device, 1, pollInterval)
				s.want(keepaliveTimeout, "rules:1 rules:1")
				s.wantProblem(notForwarded)
				wait := time.Until(s.Status()[0].Return)
				if wait > suspension || wait < suspension-pollInterval || k.watches() != 0 {
					s.t.Fatalf("the next try is in %v, and %d watches remain", wait, k.watches())
				}
				s.want(wait-sec, "")
				time.Sleep(pollInterval + sec)
				s.wantProblem("")
			}
		})
	}
}

func TestReconnectTriesADroppedSubnetAtOnce(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := s.watchPackets(true, nil)
		k.forward(device, 4, sec)
		s.want(0, "rules:2 rules:2 rules:1 rules:1")
		s.Reconnect()
		s.want(sec, "rules:2 rules:2")
		s.connect(device)
		s.stop()
		if k.watches() != 0 {
			t.Errorf("%d watches outlast the site", k.watches())
		}
	})
}

func TestPacketsThatArriveAreNoDrops(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := s.watchPackets(true, nil)
		for range 10 { // The packets belong to a connection from before the rules.
			k.forward(device, 1, 0)
			s.send(device, ack, 7, 900, Taken)
			time.Sleep(3 * sec)
		}
		time.Sleep(time.Minute)
		s.wantProblem("")
	})
}

func TestBarredDeviceCostsTheOthersNothing(t *testing.T) {
	for isFirewallUnread, watches := range map[bool]int{false: 0, true: 1} {
		runSite(t, nil, func(s *testSite) {
			k := s.watchPackets(isFirewallUnread, nil)
			s.connect(device)
			k.forward(neighbour(0), 100, sec)
			s.want(0, "rules:2 rules:2")
			if k.watches() != watches {
				t.Errorf("%d watches, want %d", k.watches(), watches)
			}
		})
	}
}

func TestChangeOfAnUnreadFirewallIsNoticed(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := s.watchPackets(true, nil)
		s.connect(device)
		s.connect(neighbour(0))
		s.want(time.Hour, "rules:2 rules:2")

		k.forward(device, minDrops-1, pollInterval)
		k.forward(device, 1, alertInterval)
		s.want(0, "A>10.1.0.10")
		s.send(device, ack, 101, 501, ToHub) // Its connection works, so the packets were strays.
		s.want(time.Hour, "")

		k.forward(device, minDrops-1, pollInterval)
		k.forward(device, 1, alertInterval)
		s.send(neighbour(0), ack, 101, 501, ToHub)
		time.Sleep(keepaliveTimeout + sec)
		s.wantProblem(notForwarded)
	})
}

func TestDeviceThatHadADirectConnectionMustComeThrough(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		s.conns = []hostconns.Conn{tracked(device, "198.51.100.2:9")}
		k := s.watchPackets(true, nil)
		time.Sleep(handshakeTime + stepInterval)
		s.connect(neighbour(0))
		k.forward(device, 5, sec)
		s.wantProblem(notForwarded)
	})
}

func TestMasqueradedDevicesComeThrough(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k, own := s.watchPackets(true, nil), endpoint("10.99.0.2:9")
		for range 10 { // A device makes short connections.
			k.forward(device, 1, 0)
			s.connect(own)
			time.Sleep(time.Minute)
		}
		s.mu.Lock()
		s.conns = []hostconns.Conn{tracked(device, own.String())}
		s.mu.Unlock()
		k.forward(device, 100, sec)
		s.want(0, "rules:2 rules:2")
	})
}

func TestKernelWithoutWatches(t *testing.T) {
	for _, test := range []struct {
		name                               string
		isFirewallUnread, isAwake, returns bool
		want                               string
	}{
		{"blocked", true, true, false, notForwarded},
		{"asleep", true, false, false, ""},
		{"through", true, true, true, ""},
		{"slow behind a firewall that is known", false, true, false, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.conns = []hostconns.Conn{tracked(device, "198.51.100.2:9")}
				s.watchPackets(test.isFirewallUnread, errors.ErrUnsupported)
				time.Sleep(handshakeTime + stepInterval)
				if test.isAwake {
					s.send(device, ack, 7, 900, Taken)
				}
				time.Sleep(reconnectTime - sec)
				s.wantProblem("")
				if test.returns {
					s.connect(device)
				}
				time.Sleep(pollInterval + 2*sec)
				s.wantProblem(test.want)
			})
		})
	}
}

func TestWatchedDevicesAreBounded(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := s.watchPackets(true, nil)
		for i := range maxWatchedDevices + 1 {
			s.connect(neighbour(i))
		}
		k.forward(neighbour(maxWatchedDevices), 10, sec)
		s.wantProblem("")
		time.Sleep(idleTimeout)
		s.connect(device)
		if k.watches() != maxWatchedDevices {
			t.Errorf("%d watches", k.watches())
		}
		k.forward(device, 5, sec)
		s.wantProblem(notForwarded)
	})
}
