package settings

import (
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config/sitekeys"
)

// A movingSite is a site whose file has the route 10.2.0.0/24, on a host whose one interface changes.
type movingSite struct {
	*Site
	t        *testing.T
	dir      string
	networks HostNetworks
}

func newMovingSite(t *testing.T, address string) *movingSite {
	s := &movingSite{t: t, dir: t.TempDir()}
	s.restartAt(address)
	return s
}

// attach gives the interface an address. The next address is the router.
func (s *movingSite) attach(address string) {
	p := netip.MustParsePrefix(address)
	s.networks = HostNetworks{Addresses: []netip.Addr{p.Addr()}, LANs: []netip.Prefix{p.Masked()}, Routers: []netip.Addr{p.Addr().Next()}}
}

func (s *movingSite) moveTo(address string) {
	s.attach(address)
	s.HostChanged()
	s.step(time.Now())
}

func (s *movingSite) restartAt(address string) {
	s.attach(address)
	local := siteConfig(fmt.Sprintf("state_file = %q", filepath.Join(s.dir, "state")), "")
	s.Site = must(Open(local, func() Host { return Host{HostNetworks: s.networks} }, slog.New(slog.DiscardHandler)))
	s.Start(new(hublessGateway))
	s.step(time.Now())
}

// offer starts a trial of settings that have the file's route and the given ones.
func (s *movingSite) offer(routes ...string) {
	s.machine.offer(time.Now(), "hub", hubDocument("routes = ['"+strings.Join(append(routes, "10.2.0.0/24"), "', '")+"']"))
	s.step(time.Now())
}

func (s *movingSite) receive(routes ...string) {
	s.offer(routes...)
	s.machine.step(time.Now(), observation{up: true})
	s.step(time.Now())
}

// want checks the routes beside the file's own, and the start of the reason that the site reports.
func (s *movingSite) want(routes, why string) {
	s.t.Helper()
	got, gotWhy := fmt.Sprint(routesOf(s.Config().Peers)), s.Status().Why
	if got != "["+strings.TrimSpace("10.2.0.0/24 "+routes)+"]" || !strings.HasPrefix(gotWhy, why) || why == "" && gotWhy != "" {
		s.t.Errorf("with %v, the site has %s and reports %q", s.networks.Addresses, got, gotWhy)
	}
	if declined := s.Status().WhyRoutes; (declined != "") != strings.HasPrefix(why, "declines") {
		s.t.Errorf("with the reason %q, the reason about routes is %q", gotWhy, declined)
	}
}

func TestAcceptedRouteOutlastsEveryAddress(t *testing.T) {
	const route, cable = "10.3.0.0/24", "192.168.1.7/24"
	for _, address := range []string{"10.143.22.7/8", "10.3.0.7/8", "10.3.9.7/16", "10.3.0.7/23", "10.3.0.6/30"} {
		s := newMovingSite(t, cable)
		s.receive(route)
		s.moveTo(address)
		s.want(route, "")
		s.restartAt(address)
		s.want(route, "")
		s.receive(route, "172.16.0.0/24")
		s.want(route+" 172.16.0.0/24", "")

		// Settings without the route fail their trial.
		s.offer()
		s.want("", "")
		s.restartAt(address)
		s.want(route+" 172.16.0.0/24", "the site restarted")
	}
}

func TestNewRouteIsDeclinedWhileItHidesALAN(t *testing.T) {
	const route, lan = "10.3.0.0/24", "10.3.9.7/16"
	const why = "declines a route: 10.3.0.0/24 lies inside this host's network 10.3.0.0/16"
	s := newMovingSite(t, lan)
	s.receive(route)
	s.want("", why)
	s.restartAt(lan)
	s.want("", why)
	s.moveTo("10.143.22.7/8")
	s.want(route, "")
	s.moveTo(lan)
	s.want(route, "")

	// A route that the hub has withdrawn is new when it returns.
	s.receive()
	s.receive(route, "192.0.2.0/24")
	s.want("", "declines 2 routes; the first: 10.3.0.0/24 lies")
}

// Any route fits a host without addresses, so the unit that blocks the routes at boot must not judge them.
func TestBootingSiteTakesOnlyAcceptedRoutes(t *testing.T) {
	const accepted, declined = "10.3.0.0/24", "10.20.0.0/16"
	s := newMovingSite(t, "10.20.5.1/24")
	s.receive(accepted, declined)
	s.want(accepted, "declines a route: "+declined)
	for route, want := range map[string]bool{accepted: false, declined: true} {
		if got := s.ConflictsWithHost(netip.MustParsePrefix(route)); got != want {
			t.Errorf("%s conflicts with the host: got %v, want %v", route, got, want)
		}
	}

	s.Site = must(Open(s.local, func() Host { return Host{IsBooting: true} }, slog.New(slog.DiscardHandler)))
	s.want(accepted, "declines a route: "+declined)
}

// The gateway cannot add a route that the host has for the same prefix. That must not block other settings.
func TestAcceptedRouteWaitsForTheHostsEqualRoute(t *testing.T) {
	const route, same = "10.3.0.0/24", "10.3.0.7/24"
	s := newMovingSite(t, "192.168.1.7/24")
	s.receive(route)
	s.moveTo(same)
	s.want(route, "")
	s.restartAt(same)
	s.want("", "declines a route: 10.3.0.0/24 conflicts")
	s.restartAt(same)
	s.moveTo("10.3.9.7/16")
	s.want(route, "")
}

func TestHubLearnsOfADeclinedRoute(t *testing.T) {
	for _, why := range []string{"declines a route", ""} {
		var hub, site Link
		d := serial(1, "")
		new(Rollout).Offer(&hub, d)
		hub.Begin(func() {})
		site.Begin(func() {})
		site.follow(func() {}, report{id: d.ID(), kept: sitekeys.KeptRoutes, why: why})
		carry(t, &site, &hub)
		if got := hub.Status().Why; got != why {
			t.Errorf("the hub has the reason %q, want %q", got, why)
		}
	}
}
