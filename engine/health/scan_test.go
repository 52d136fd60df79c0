package health

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/host/hostconns"
	"sheaf/engine/status"
)

var addr, addrPort, prefix = netip.MustParseAddr, netip.MustParseAddrPort, netip.MustParsePrefix

// hostWith returns a host with its addresses, and with connections that are separated by semicolons. Each is a
// client's address and a server, followed by any of "to=TARGET", "idle=DURATION", "unanswered" and "closed".
func hostWith(own, connections string) *ScannedHost {
	h := &ScannedHost{
		IsOwn:    func(a netip.Addr) bool { return a.IsLoopback() || slices.Contains(strings.Fields(own), a.String()) },
		IsBroker: func(port uint16) bool { return port == 1883 || port == 8883 || port == pushPort },
		Uptime:   time.Minute,
	}
	var all []hostconns.Conn
	for text := range strings.SplitSeq(connections, ";") {
		words := strings.Fields(text)
		c := hostconns.Conn{Client: netip.AddrPortFrom(addr(words[0]), 40000), Server: addrPort(words[1]), Target: addrPort(words[1])}
		for _, word := range words[2:] {
			switch key, value, _ := strings.Cut(word, "="); key {
			case "to":
				c.Target = addrPort(value)
			case "idle":
				c.Idle, _ = time.ParseDuration(value)
			case "unanswered":
				c.Handshake = hostconns.Unanswered
			default:
				c.Closed = true
			}
		}
		all = append(all, c)
	}
	list := func(onlySockets bool) func(func(hostconns.Conn)) error {
		return func(yield func(hostconns.Conn)) error {
			for _, c := range all {
				if !onlySockets || h.IsOwn(c.Client.Addr()) || h.IsOwn(c.Target.Addr()) {
					yield(c)
				}
			}
			return nil
		}
	}
	h.Sockets, h.Tracked = list(true), list(false)
	return h
}

// wantVerdict checks the first verdict against an answer, which is followed by phrases. All are separated by "|".
func wantVerdict(t *testing.T, name string, e *Bypass, want string) {
	t.Helper()
	v := e.Judge()[0]
	answer, phrases, _ := strings.Cut(want, "|")
	text := v.Text + " " + v.Fix + " " + v.Command
	for phrase := range strings.SplitSeq(phrases, "|") {
		phrase, unwanted := strings.CutPrefix(phrase, "!")
		if string(v.Answer) != answer || strings.Contains(text, phrase) == unwanted {
			t.Errorf("%s: got %+v, want %s", name, v, want)
			return
		}
	}
}

func siteWith(connections string) *SiteScan {
	return &SiteScan{
		ScannedHost: hostWith("198.51.100.2 10.1.0.1 10.99.0.2", connections), Forwards: true,
		Hubs: []netip.AddrPort{addrPort("192.0.2.2:8883")}, LANs: []netip.Prefix{prefix("10.1.0.0/24"), prefix("2001:db8:1::/64")},
		IsTunnelled: func(a netip.Addr) bool { return a == addr("10.99.0.1") }, Containers: []netip.Prefix{prefix("172.18.0.0/16")},
	}
}

func TestSite(t *testing.T) {
	const device, short = "10.1.0.10 192.0.2.2:1883", "10.1.0.10 192.0.2.2:1883 closed"
	adopt := func(path status.Steering) func(*SiteScan) {
		return func(s *SiteScan) {
			s.Subnets = []netip.Prefix{prefix("10.1.0.0/28")}
			path.Server, path.From = addrPort("192.0.2.2:1883"), s.Subnets
			s.Adopted = []status.Steering{path}
		}
	}
	const container = "172.18.0.2 192.0.2.2:1883"
	steerContainers := func(s *SiteScan) {
		adopt(status.Steering{Tunnel: true})(s)
		s.Adopted[0].From = slices.Concat(s.Subnets, s.Containers)
	}
	fails := func(func(hostconns.Conn)) error { return errors.New("no access") }
	for name, test := range map[string]struct {
		connections string
		change      func(*SiteScan)
		obstacle    Obstacle
		want        string
	}{
		"devices":                   {connections: device + ";" + device, want: "no|2 connections from 10.1.0.10|add-subnet NAME 10.1.0.0/24|set adopt+=192.0.2.2:1883|!cloud|!--certificate"},
		"a program on the gateway":  {connections: "198.51.100.2 192.0.2.2:1883", want: "no|1 connection from|!add-subnet"},
		"another broker with TLS":   {connections: "2001:db8:1::5 [2001:db8:2::1]:8883", want: "no|docs/cloud.md|--certificate FILE --key FILE|'adopt+=[2001:db8:2::1]:8883'"},
		"short connections":         {connections: short + ";" + short + ";" + short, want: "no|3 connections"},
		"somebody's test":           {connections: short + ";" + short, want: "yes"},
		"before the start":          {connections: short + ";" + short + ";" + short + " idle=61s", want: "yes"},
		"a server that may be gone": {connections: "198.51.100.2 192.0.2.2:1883 idle=61s", want: "unknown|received nothing"},
		"a device that is gone":     {connections: device + " idle=10m", want: "yes"},
		"the tunnel itself":         {connections: "198.51.100.2 192.0.2.2:8883", want: "yes"},
		"through the tunnel":        {connections: "10.1.0.10 10.99.0.1:1883;10.99.0.1 203.0.113.1:1883;" + device + " to=10.99.0.1:1883", want: "yes"},
		"to the site's own broker":  {connections: "10.1.0.10 10.1.0.1:1883;10.1.0.1 10.1.0.9:1883;10.1.0.10 10.7.0.1:1883;2001:db8:9::1 [2001:db8:1::5]:1883;" + device + " to=10.1.0.1:1883", want: "yes"},
		"other traffic":             {connections: "10.1.0.10 192.0.2.2:22;10.1.0.10 203.0.113.1:5223", want: "yes"},
		"unanswered attempts":       {connections: device + " unanswered;198.51.100.2 192.0.2.2:1883 unanswered", want: "yes"},
		"a private link":            {connections: "10.1.0.10 10.7.0.1:1883", change: func(s *SiteScan) { s.Hubs[0] = addrPort("10.7.0.2:4747") }, want: "no|!cloud"},
		"adopted":                   {connections: device, change: adopt(status.Steering{Tunnel: true}), want: "yes"},
		"after an outage":           {connections: device, change: adopt(status.Steering{Why: "it was down"}), want: "unknown|direct path: it was down"},
		"an unknown LAN":            {connections: "10.1.0.99 192.0.2.2:1883", change: adopt(status.Steering{Tunnel: true}), want: "no|sudo sheaf peer add-subnet NAME 10.1.0.0/24|!adopt+="},
		"a container":               {connections: container, want: "no|1 connection from|adopt+=|!add-subnet"},
		"an adopted container":      {connections: container, change: steerContainers, want: "yes"},
		"a container left out":      {connections: container, change: adopt(status.Steering{Tunnel: true}), want: "no|add-subnet NAME"},
		"declined":                  {connections: device, obstacle: Declined, want: "unknown|declines"},
		"userspace":                 {connections: device, obstacle: Userspace, want: "no|[[forward]]|!adopt+="},
		"no tracking":               {connections: device, change: func(s *SiteScan) { s.Tracked = fails }, want: "unknown|forwards were not checked: no access"},
		"nothing to track":          {connections: device, change: func(s *SiteScan) { s.Tracked, s.Forwards = fails, false }, want: "yes"},
		"only tracking":             {connections: "198.51.100.2 192.0.2.2:1883", change: func(s *SiteScan) { s.Sockets = fails }, want: "no|1 connection"},
		"no tables":                 {connections: device, change: func(s *SiteScan) { s.Sockets, s.Tracked = fails, fails }, want: "unknown|not checked: no access"},
	} {
		s := siteWith(test.connections)
		if test.change != nil {
			test.change(s)
		}
		wantVerdict(t, name, s.Evidence(ScanConns(s.ScannedHost, s.Find), test.obstacle), test.want)
	}
}

func TestTalliesAreBounded(t *testing.T) {
	for _, servers := range []int{maxServers, maxServers + 1} {
		var connections []string
		for i := range 100 * servers {
			connections = append(connections, fmt.Sprintf("10.1.0.%d 203.0.113.%d:1883", 2+i/servers, i%servers))
		}
		s := siteWith(strings.Join(connections, ";"))
		e := s.Evidence(ScanConns(s.ScannedHost, s.Find), NoObstacle)
		if len(e.Found) != maxServers || e.More != (servers > maxServers) || len(e.Found[0].Clients) > 5 {
			t.Errorf("%d servers: %+v", servers, e)
		}
		wantVerdict(t, "many", e, "no|100 connections|and others")
	}
}

func hubWith(connections string, lan *ConnectedSite) *HubScan {
	return &HubScan{
		ScannedHost: hostWith("192.0.2.2 172.31.0.5 10.99.0.1 2001:db8::2", connections), Endpoint: "gw.test", Port: pushPort,
		OwnerOf: func(client netip.Addr, server netip.AddrPort) (*ConnectedSite, bool) {
			if prefix("10.1.0.0/24").Contains(client) {
				return lan, server.Addr() == addr("10.99.0.1")
			}
			return nil, false
		},
	}
}

func TestHub(t *testing.T) {
	const device = "198.51.100.2 192.0.2.2:1883"
	adopted := func(settled time.Duration) ConnectedSite {
		return ConnectedSite{Adopts: func(netip.AddrPort) bool { return true }, Settled: settled, Why: "it waits"}
	}
	for name, test := range map[string]struct {
		connections string
		member      ConnectedSite
		want        string
	}{
		"devices":               {device + ";" + device, ConnectedSite{}, "no|2 connections|sudo sheaf set --site 'plant 7' adopt+=192.0.2.2:1883|!add-subnet"},
		"behind a NAT":          {"198.51.100.2 172.31.0.5:8883", ConnectedSite{}, "no|adopt+=gw.test:8883|--certificate"},
		"in a container":        {device + " to=172.17.0.2:1883", ConnectedSite{}, "no|adopt+=192.0.2.2:1883"},
		"without NAT":           {"10.1.0.10 192.0.2.2:1883", ConnectedSite{}, "no|from 10.1.0.10"},
		"IPv6":                  {"2001:db8:1::7 [2001:db8::2]:1883", ConnectedSite{Outer: addr("2001:db8:1::1")}, "no"},
		"a neighbour over IPv6": {"2001:db8::7 [2001:db8::2]:1883", ConnectedSite{Outer: addr("2001:db8::1")}, "yes"},
		"no site's client":      {"198.51.100.3 192.0.2.2:1883", ConnectedSite{}, "yes"},
		"the tunnel itself":     {"198.51.100.2 192.0.2.2:5223", ConnectedSite{}, "yes"},
		"through the tunnel":    {"10.1.0.10 10.99.0.1:1883", ConnectedSite{}, "yes"},
		"the hub's own":         {"192.0.2.2 192.0.2.2:1883;192.0.2.2 203.0.113.1:8883", ConnectedSite{Outer: addr("192.0.2.2")}, "yes"},
		"no LAN":                {device, ConnectedSite{HasNoLAN: true}, "no|add-subnet 'plant 7' PREFIX"},
		"no settings":           {device, ConnectedSite{Obstacle: NoSettings}, "no|settings_from|!adopt+="},
		"declined":              {device, ConnectedSite{Obstacle: Declined}, "unknown|declines"},
		"settling":              {device, adopted(-time.Second), "unknown|it waits"},
		"left behind":           {device + " idle=20s", adopted(10 * time.Second), "yes"},
		"still outside":         {device + " idle=5s", adopted(10 * time.Second), "no|although the server is adopted|add-subnet|!adopt+="},
	} {
		m := &test.member
		m.Name = "plant 7"
		if !m.Outer.IsValid() {
			m.Outer = addr("198.51.100.2")
		}
		if m.Adopts == nil {
			m.Adopts = func(netip.AddrPort) bool { return false }
		}
		h := hubWith(test.connections, m)
		h.Add(m)
		wantVerdict(t, name, h.Evidence(m, ScanConns(h.ScannedHost, h.Find)), test.want)
	}
}

func TestSilentConnectionMayBeAQuietDevice(t *testing.T) {
	const idle = 20 * time.Second
	const quiet = "unknown|silent connection"
	for recovered, want := range map[time.Duration]string{-1: quiet, 0: "yes", idle: "yes", idle + 1: quiet} {
		m := &ConnectedSite{Outer: addr("198.51.100.2"), Settled: idle, Recovered: recovered}
		m.Adopts = func(netip.AddrPort) bool { return true }
		h := hubWith("198.51.100.2 192.0.2.2:1883 idle=20s", m)
		h.Add(m)
		wantVerdict(t, fmt.Sprint("recovered for ", recovered), h.Evidence(m, ScanConns(h.ScannedHost, h.Find)), want)
	}
}

// The broker's sockets outlast the hub's test handshakes, and the adoption may end meanwhile.
func TestHubsOwnTestsAreNoBypass(t *testing.T) {
	for port, want := range map[uint16]string{12000: "yes", 11999: "no"} {
		m := &ConnectedSite{Name: "plant 7", Outer: addr("198.51.100.2"), Adopts: func(netip.AddrPort) bool { return false }}
		h, server := hubWith("192.0.2.2 192.0.2.2:22", m), addrPort("192.0.2.2:8883")
		h.Add(m)
		for range 8 {
			h.Find(hostconns.Conn{Client: netip.AddrPortFrom(addr("10.1.0.1"), port), Server: server, Target: server, Closed: true})
		}
		wantVerdict(t, fmt.Sprint("port ", port), h.Evidence(m, ScanGaps{}), want)
	}
}

func TestSitesThatShareAnAddress(t *testing.T) {
	h, members := hubWith("198.51.100.2 192.0.2.2:1883", nil), make([]ConnectedSite, maxSharing+1)
	for i := range members {
		members[i] = ConnectedSite{Name: "site", Outer: addr("198.51.100.2"), Adopts: func(netip.AddrPort) bool { return false }}
		h.Add(&members[i])
	}
	gaps := ScanConns(h.ScannedHost, h.Find)
	wantVerdict(t, "at the bound", h.Evidence(&members[maxSharing-1], gaps), "no")
	wantVerdict(t, "past the bound", h.Evidence(&members[maxSharing], gaps), "unknown|too many sites")
}

func TestPacerLimitsTheShareOfScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost = 2 * maxScanWait
		var p ScanPacer
		scans := make(chan struct{}, 1000)
		for end := time.Now().Add(10 * restFactor * cost); time.Now().Before(end); time.Sleep(time.Second) {
			start := time.Now()
			p.Run(func() time.Duration {
				scans <- struct{}{}
				time.Sleep(cost)
				return cost
			})
			if waited := time.Since(start); waited > maxScanWait {
				t.Fatalf("a caller waited for %v", waited)
			}
		}
		time.Sleep(cost)
		if len(scans) != 11 {
			t.Errorf("got %d scans", len(scans))
		}
	})
}

// BenchmarkHub examines five connections of each of 10,000 sites.
func BenchmarkHub(b *testing.B) {
	const sites = 10_000
	outer := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{198, 18, byte(i >> 8), byte(i)}) }
	server := addrPort("192.0.2.2:1883")
	for b.Loop() {
		h := hubWith("192.0.2.2 192.0.2.2:22", nil)
		h.IsOwn = func(a netip.Addr) bool { return a == server.Addr() }
		h.OwnerOf = func(netip.Addr, netip.AddrPort) (*ConnectedSite, bool) { return nil, false }
		for i := range sites {
			h.Add(&ConnectedSite{Outer: outer(i), Adopts: func(netip.AddrPort) bool { return false }})
		}
		for i := range 5 * sites {
			h.Find(hostconns.Conn{Client: netip.AddrPortFrom(outer(i%sites), 1), Server: server, Target: server})
		}
	}
}
