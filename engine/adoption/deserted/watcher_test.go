package deserted

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/host/hostconns"
	"sheaf/tunnel"
)

const (
	ms, sec = time.Millisecond, time.Second
	rtt     = 100 * ms
	// probeAge is the age at which a probe's socket ends: after the site's grace period, and one round trip for the close.
	probeAge = 4*sec + 5*rtt
	// These are the bounds for that age.
	youngest, oldest = 4*sec + 4*rtt, 5*sec + 4*rtt

	natAddress = "198.51.100.2"
)

var broker = netip.MustParseAddrPort("192.0.2.2:8883")

// A hub has a Watcher, fake sites and a fake list of sockets.
type hub struct {
	t       *testing.T
	watcher *Watcher

	mu      sync.Mutex // mu guards the fields below, and those of the sites and sockets.
	sites   []Site
	sockets []*socket
	ports   uint16
	scans   int
	// A scan takes scanTime, and returns scanErr.
	scanTime time.Duration
	scanErr  error
	// onScan is called before each scan, unless it is nil.
	onScan func()
}

func runHub(t *testing.T, test func(*hub)) {
	synctest.Test(t, func(t *testing.T) {
		h := &hub{t: t}
		h.watcher = New(Config{Sites: h.listSites, Accepted: h.accepted, Log: slog.New(slog.DiscardHandler)})
		go h.watcher.Run(t.Context())
		test(h)
	})
}

func (h *hub) change(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *hub) listSites() (all []Site) {
	h.change(func() { all = slices.Clone(h.sites) })
	return all
}

func (h *hub) accepted(port uint16, yield func(hostconns.Socket)) error {
	h.mu.Lock()
	h.scans++
	if h.onScan != nil {
		h.onScan()
	}
	for _, s := range h.sockets {
		if s.Server.Port() == port {
			s.Idle = time.Since(s.began)
			yield(s.Socket)
		}
	}
	took, err := h.scanTime, h.scanErr
	h.mu.Unlock()
	time.Sleep(took)
	return err
}

// scansDuring counts the scans that begin in the given time.
func (h *hub) scansDuring(d time.Duration) (n int) {
	h.change(func() { h.scans = 0 })
	h.watcher.Wake()
	time.Sleep(d)
	h.change(func() { n = h.scans })
	return n
}

type socket struct {
	hostconns.Socket
	began time.Time
}

func (h *hub) connect(from string) *socket {
	s := &socket{began: time.Now()}
	h.change(func() {
		h.ports++
		s.Socket = hostconns.Socket{Client: netip.AddrPortFrom(netip.MustParseAddr(from), h.ports), Server: broker, Stage: hostconns.Unused}
		h.sockets = append(h.sockets, s)
	})
	return s
}

// close removes a socket, and lets the watcher notice.
func (h *hub) close(s *socket) {
	h.change(func() { h.sockets = slices.DeleteFunc(h.sockets, func(other *socket) bool { return other == s }) })
	synctest.Sleep(fastScan)
}

// probe makes a connection that ends unused at the given age.
func (h *hub) probe(from string, age time.Duration) {
	s := h.connect(from)
	time.Sleep(age)
	h.close(s)
}

type site struct {
	hub  *hub
	link Link
	// isCut is set while the site's tunnel carries nothing.
	isCut, isReset bool
	pings          int
}

func (h *hub) addSite(address string) *site {
	s := &site{hub: h, link: Link{Address: netip.MustParseAddr(address), Heard: time.Now(), MinRTT: rtt, RTT: rtt}}
	h.change(func() { h.sites = append(h.sites, s) })
	return s
}

// silence cuts the tunnel of a site that owes an answer, and waits until that site would probe.
func (s *site) silence() *site {
	s.hub.change(func() { s.isCut, s.link.SilentSince = true, time.Now() })
	s.hub.watcher.Wake()
	time.Sleep(10*sec + 333*ms)
	return s
}

func (s *site) resume() {
	s.hub.change(func() { s.isCut, s.link.SilentSince, s.link.Heard = false, time.Time{}, time.Now() })
}

func (s *site) Name() string { return "site" }

func (s *site) Link() (l Link) {
	s.hub.change(func() { l = s.link })
	return l
}

func (s *site) Listeners() (all []netip.AddrPort) {
	s.hub.change(func() {
		if !s.isReset {
			all = []netip.AddrPort{broker}
		}
	})
	return all
}

func (s *site) Ping(context.Context) (err error) {
	time.Sleep(rtt)
	s.hub.change(func() {
		s.pings++
		if s.isCut {
			s.link.SilentSince = time.Now()
			err = errors.New("no answer")
		}
	})
	return err
}

func (s *site) Reset(listener netip.AddrPort) int {
	s.hub.change(func() { s.isReset = listener == broker })
	return 1
}

func (s *site) wantReset(want bool, when string) {
	s.hub.t.Helper()
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if s.isReset != want {
		s.hub.t.Errorf("%s: the site's connections are reset: %v, want %v", when, s.isReset, want)
	}
}

func TestOnlyAProbeResetsASilentSite(t *testing.T) {
	for age, want := range map[time.Duration]bool{
		sec: false, 3 * sec: false, youngest - 2*fastScan: false,
		youngest: true, probeAge: true, oldest - fastScan: true,
		oldest + ms: false, 30 * sec: false,
	} {
		runHub(t, func(h *hub) {
			s := h.addSite(natAddress).silence()
			conn := h.connect(natAddress)
			time.Sleep(age)
			s.wantReset(false, "while the socket is open")
			h.close(conn)
			s.wantReset(want, "right after a close at "+age.String())
			time.Sleep(time.Minute)
			s.wantReset(want, "long after a close at "+age.String())
		})
	}
}

func TestServerMayCloseAProbeFirst(t *testing.T) {
	for name, c := range map[string]struct {
		// These are the socket's ages at the server's close and at its end. Unless it gets a FIN, it vanishes.
		closed, ended time.Duration
		getsFIN, want bool
	}{
		"nats-server wants a login":          {2 * sec, probeAge, true, true},
		"the server closes just in time":     {youngest - 2*fastScan, probeAge, true, true},
		"the oldest probe":                   {2 * sec, oldest - fastScan, true, true},
		"a neighbour closes at once":         {2 * sec, 2*sec + rtt, true, false},
		"a neighbour closes early":           {2 * sec, youngest - 2*fastScan, true, false},
		"a neighbour answers a late close":   {youngest + ms, probeAge, true, false},
		"a neighbour's login comes too late": {2 * sec, probeAge, false, false},
		"the probe's FIN meets a gap":        {2 * sec, oldest + ms, true, false},
		"the socket is never seen open":      {0, probeAge, true, false},
	} {
		runHub(t, func(h *hub) {
			s := h.addSite(natAddress).silence()
			conn := h.connect(natAddress)
			time.Sleep(c.closed)
			h.change(func() { conn.Stage = hostconns.ClosedByServer })
			time.Sleep(c.ended - c.closed)
			s.wantReset(false, name+", before the socket's end")

			if c.getsFIN {
				h.change(func() { conn.Stage = hostconns.ClosedByBoth })
				synctest.Sleep(fastScan)
			} else {
				h.close(conn)
			}
			s.wantReset(c.want, name)
			time.Sleep(time.Minute)
			s.wantReset(c.want, name+", a minute later")
		})
	}
}

func TestProbeComesFromTheSitesAddress(t *testing.T) {
	for _, c := range []struct {
		tunnel, direct string
		want           bool
	}{
		{natAddress, "198.51.100.3", false},
		{natAddress, "2001:db8::1", false},
		{"2001:db8::1", "2001:db8::2", true},
		{"2001:db8::1", "2001:db8:0:1::1", false},
	} {
		runHub(t, func(h *hub) {
			s := h.addSite(c.tunnel).silence()
			h.probe(c.direct, probeAge)
			s.wantReset(c.want, c.tunnel+" after a probe from "+c.direct)
		})
	}
}

func TestGapResetsNobody(t *testing.T) {
	for name, event := range map[string]func(*hub, *site){
		"a neighbour's hello is lost several times": func(h *hub, _ *site) {
			conn := h.connect(natAddress)
			time.Sleep(probeAge)
			h.change(func() { conn.Stage = hostconns.Used })
			time.Sleep(rtt)
			h.close(conn)
		},
		"a neighbour comes and goes between two scans of a busy hub": func(h *hub, _ *site) {
			time.AfterFunc(3*sec, func() { h.change(func() { h.scanTime = 110 * ms }) })
			h.probe(natAddress, 4*sec)
			time.Sleep(2 * sec)
			h.change(func() { h.scanTime = 0 })
		},
		"the site is only late, and answers a ping": func(h *hub, s *site) {
			h.change(func() { s.isCut = false })
			h.probe(natAddress, probeAge)
		},
		"a second gap follows the probe's handshake": func(h *hub, _ *site) { h.connect(natAddress) },
		"the tunnel returns during the probe": func(h *hub, s *site) {
			time.AfterFunc(probeAge-ms, s.resume)
			h.probe(natAddress, probeAge)
		},
		"the tunnel returns during a scan, and the site abandons its probe": func(h *hub, s *site) {
			h.connect(natAddress)
			time.Sleep(probeAge)
			h.change(func() {
				h.onScan = func() {
					h.sockets = nil
					s.link.SilentSince = time.Time{}
					s.link.Heard = time.Now()
				}
			})
		},
		"the site is heard between two gaps": func(h *hub, s *site) {
			time.AfterFunc(sec, func() { h.change(func() { s.link.Heard = time.Now() }) })
			h.probe(natAddress, probeAge)
		},
		"a neighbour probes another server": func(h *hub, _ *site) {
			conn := h.connect(natAddress)
			h.change(func() { conn.Server = netip.MustParseAddrPort("192.0.2.3:8883") })
			time.Sleep(probeAge)
			h.close(conn)
		},
		"another site at the address falls back": func(h *hub, _ *site) {
			other := h.addSite(natAddress)
			h.change(func() { other.isCut = true })
			h.probe(natAddress, probeAge)
		},
		"two other sites fall back in turn": func(h *hub, _ *site) {
			for range 2 {
				other := h.addSite(natAddress).silence()
				h.probe(natAddress, probeAge)
				other.resume()
				h.change(func() { other.isReset = true })
			}
		},
	} {
		runHub(t, func(h *hub) {
			s := h.addSite(natAddress).silence()
			event(h, s)
			time.Sleep(time.Minute)
			s.wantReset(false, name)
		})
	}
}

func TestNeighbourThatAnswersIsCleared(t *testing.T) {
	runHub(t, func(h *hub) {
		neighbour, elsewhere := h.addSite(natAddress), h.addSite("203.0.113.1")
		s := h.addSite(natAddress).silence()
		h.probe(natAddress, probeAge)
		s.wantReset(true, "the silent site")
		neighbour.wantReset(false, "its neighbour")
		if neighbour.pings != 1 || elsewhere.pings != 0 {
			t.Errorf("the neighbour has had %d pings and another site %d, want 1 and 0", neighbour.pings, elsewhere.pings)
		}
	})
}

func TestPingsForOneProbeAreBounded(t *testing.T) {
	for neighbours, want := range map[int]int{maxPinged - 1: maxPinged, maxPinged: 0} {
		runHub(t, func(h *hub) {
			for range neighbours {
				h.addSite(natAddress)
			}
			s := h.addSite(natAddress).silence()
			h.probe(natAddress, probeAge)
			s.wantReset(want > 0, "after a probe among other sites")

			pings := 0
			h.change(func() {
				for _, other := range h.sites {
					pings += other.(*site).pings
				}
			})
			if pings != want {
				t.Errorf("beside %d other sites, a probe causes %d pings, want %d", neighbours, pings, want)
			}
		})
	}
}

func TestSitesAtOneAddressAreResetOnceEachHasProbed(t *testing.T) {
	runHub(t, func(h *hub) {
		a, b := h.addSite(natAddress).silence(), h.addSite(natAddress).silence()
		for _, want := range []bool{false, true} {
			h.probe(natAddress, probeAge)
			a.wantReset(want, "the first site")
			b.wantReset(want, "the second site")
		}
	})
}

func TestSocketsAreListedOnlyWhileASiteOwesAnAnswer(t *testing.T) {
	runHub(t, func(h *hub) {
		want := func(when string, most int) {
			t.Helper()
			if got := h.scansDuring(time.Minute); got > most || (got == 0) != (most == 0) {
				t.Errorf("%s: %d scans in a minute, want up to %d", when, got, most)
			}
		}
		s := h.addSite(natAddress)
		want("at first", 0)
		s.silence()
		want("in a gap", 60)
		s.resume()
		want("after the gap", 0)

		s.silence()
		time.Sleep(maxSilence - 2*time.Minute)
		want("before the limit", 60)
		time.Sleep(time.Minute)
		want("past the limit", 0)

		s.silence()
		h.probe(natAddress, probeAge)
		want("after the reset", 0)

		h.change(func() { s.isReset, h.scanErr = false, errors.ErrUnsupported })
		want("without a list", 1)
	})
}

func TestFloodOfUnusedSocketsIsBounded(t *testing.T) {
	runHub(t, func(h *hub) {
		neighbour := h.addSite(natAddress)
		h.addSite(natAddress).silence()
		h.change(func() { h.scanTime = 50 * ms })
		go func() {
			for range 600 {
				h.connect(natAddress)
				time.Sleep(100 * ms)
			}
		}()
		scans := h.scansDuring(time.Minute)
		h.change(func() {
			if scans > 120 || neighbour.pings > 6 {
				t.Errorf("a minute has %d scans and %d pings, want up to 120 and 6", scans, neighbour.pings)
			}
			h.scanTime = 0
		})
		time.Sleep(sec)
	})
}

func TestUnusedSocketsAreBounded(t *testing.T) {
	for others, want := range map[int]bool{maxUnused - 1: true, maxUnused: false} {
		runHub(t, func(h *hub) {
			s := h.addSite(natAddress).silence()
			for range others {
				h.connect(natAddress)
			}
			h.probe(natAddress, probeAge)
			s.wantReset(want, "after a probe among other sockets")
		})
	}
}

func TestTunnelThatReturnsIsASignOfLife(t *testing.T) {
	lastFrame := time.Unix(100, 0)
	before, after := lastFrame.Add(-time.Minute), lastFrame.Add(time.Minute)
	for name, c := range map[string]struct {
		status tunnel.PeerStatus
		want   time.Time
	}{
		"up all the time": {tunnel.PeerStatus{Connected: true, Since: before}, lastFrame},
		"gone silent":     {tunnel.PeerStatus{Since: after}, lastFrame},
		"returned":        {tunnel.PeerStatus{Connected: true, Since: after}, after},
	} {
		if got := LastSignOfLife(&c.status, lastFrame); !got.Equal(c.want) {
			t.Errorf("%s: the site was last heard at %v, want %v", name, got, c.want)
		}
	}
}
