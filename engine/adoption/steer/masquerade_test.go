package steer

import (
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/host/hostconns"
)

func (s *testSite) track(conns ...hostconns.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = conns
}

func TestShortMasqueradedConnectionIsNoDrop(t *testing.T) {
	for _, test := range []struct {
		name                      string
		lacksCtnetlink, wasDirect bool
		// The host lists the connection during the first packets. The closing ones follow.
		listed, closing int
	}{
		{name: "open at two polls", listed: 2},
		{name: "closing before the first poll", closing: 2},
		{name: "watched as a device", wasDirect: true, closing: 2},
		{name: "without ctnetlink", lacksCtnetlink: true, listed: 1, closing: 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.lacksCtnetlink = test.lacksCtnetlink
				if test.wasDirect {
					s.track(tracked(device, "198.51.100.2:9"))
				}
				k := s.watchPackets(true, nil)
				time.Sleep(2 * sec)

				s.track(tracked(device, masqueraded.String()))
				s.connect(masqueraded)
				k.forward(device, test.listed, sec)
				s.track()
				k.forward(device, test.closing, sec)

				time.Sleep(time.Minute)
				s.wantProblem("")
				if k.watches() != 0 {
					t.Errorf("%d watches remain", k.watches())
				}
			})
		})
	}
}

func TestBlockedSubnetIsGivenBackBesideAMasqueradedClient(t *testing.T) {
	for _, client := range []netip.AddrPort{container, router} {
		runSite(t, nil, func(s *testSite) {
			k := s.watchPackets(true, nil)
			s.track(tracked(client, masqueraded.String()))
			s.connect(masqueraded)
			k.forward(device, 4, sec)
			s.wantProblem(notForwarded)
		})
	}
}

// A script on the router connects twice a second, while the firewall drops the devices' packets.
func TestOwnProgramKeepsNoSubnetLockedOut(t *testing.T) {
	for name, test := range map[string]struct {
		source         netip.Addr
		lacksCtnetlink bool
	}{
		"tunnel address":    {source: masqueraded.Addr()},
		"LAN address":       {source: router.Addr()},
		"without ctnetlink": {source: masqueraded.Addr(), lacksCtnetlink: true},
	} {
		t.Run(name, func(t *testing.T) {
			runSite(t, nil, func(s *testSite) {
				s.lacksCtnetlink = test.lacksCtnetlink
				k := s.watchPackets(true, nil)
				for port := uint16(1); port < 20 && s.Problem() == ""; port++ {
					script := netip.AddrPortFrom(test.source, port)
					s.track(tracked(script, ""))
					s.connect(script)
					k.forward(device, 1, sec/2)
				}
				s.wantProblem(notForwarded)
			})
		})
	}
}

// The kernel forgets an attempt that the gateway refuses, so nothing shows whose SYN it was.
func TestUntraceableSYNsAreNoDrops(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := s.watchPackets(true, nil)
		for port := range uint16(20) {
			s.send(netip.AddrPortFrom(masqueraded.Addr(), port), syn, 100, 0, ToHub)
			k.forward(device, 1, sec)
		}
		s.wantProblem("")
	})
}

func TestSearchesForMasqueradedClientsAreBounded(t *testing.T) {
	runSite(t, nil, func(s *testSite) {
		k := s.watchPackets(true, nil)
		for i := range maxWatchedDevices {
			s.connect(neighbour(i))
		}
		time.Sleep(2 * sec)
		s.listings.Store(0)

		for port := range uint16(100) {
			s.send(netip.AddrPortFrom(masqueraded.Addr(), 1000+port), syn, 100, 0, ToHub)
		}
		for i := range maxWatchedDevices {
			k.forward(neighbour(i), 1, 0)
		}
		time.Sleep(3 * sec)
		if s.lookups.Load() != 1 || s.listings.Load() != 1 {
			t.Errorf("%d look-ups and %d listings, want one of each", s.lookups.Load(), s.listings.Load())
		}
	})
}
