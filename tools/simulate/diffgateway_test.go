//go:build linux

package simulate

import (
	"cmp"
	"iter"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/base/connmem"
	"sheaf/internal/testbed/netem"
)

// This file configures the gateways of a trial, and has what an operator does to them.

// settings are the values that `sheaf set` changes.
type settings struct {
	serial    uint32
	windows   windowSpec
	heartbeat time.Duration // heartbeat is zero for the default.
	splitOff  bool
}

// configure completes the configuration of a gateway with the present settings.
func (t *trial) configure(s *site, c *engine.Config) {
	var set settings
	t.locked(func() { set = t.settings })
	if t.Adoption != nil && !t.Adoption.Split {
		set.splitOff = true
	}
	duration := func(d time.Duration) engine.Duration { return engine.Duration{Duration: d, Set: d > 0} }
	table := &config.Split{
		Urgent: []string{"alarm/#", "alarm.>"}, Heartbeat: duration(set.heartbeat),
		Window: duration(set.windows.Window), ConfirmWindow: duration(set.windows.Confirm),
	}
	c.Split, c.Peers = table, nil
	for _, other := range s.w.sites {
		if other.isHub != s.isHub {
			c.Peers = append(c.Peers, t.peerTable(other))
		}
	}
	switch {
	case s.isHub:
		t.addUpstreams(s.w, c)
		if t.Managed {
			c.Sites = &config.Sites{Serial: set.serial, Split: &config.SiteSplit{
				Enabled: new(!set.splitOff), Window: table.Window, ConfirmWindow: table.ConfirmWindow, Urgent: table.Urgent, Heartbeat: table.Heartbeat,
			}}
		}
	case t.Managed:
		c.Split, c.SettingsFrom = new(config.Split), cmp.Or(c.Peers[0].Group, c.Peers[0].Name)
	}
	if t.Adoption != nil {
		t.adopt(s, c)
	}
}

func (t *trial) peerTable(s *site) engine.Peer {
	p := engine.Peer{Name: s.name, Fingerprint: engine.Fingerprints{s.key().fingerprint}, Allowed: subnets(s.number)}
	if s.isHub {
		p.Endpoint, p.Allowed = netip.AddrPortFrom(gatewayAddr(s.number), gatewayPort).String(), subnets(1)
	}
	if s.isHub && t.SpareHub {
		p.Group = "hubs"
	}
	return p
}

// peersOf returns a gateway's peers, which it does not export.
func peersOf(g *engine.Gateway) iter.Seq2[reflect.Value, reflect.Value] {
	return partOf(g, "path", "peers").Elem().MethodByName("All").Call(nil)[0].Seq2()
}

func (t *trial) prepare(s *site, g *engine.Gateway) {
	t.followHub(s)
	if s.isHub && t.Adoption != nil && t.Adoption.OnHub {
		var own []netip.Addr
		for _, server := range t.Servers {
			own = append(own, server.Addr)
		}
		addOwnAddresses(s, g, own...)
	}
}

// selectedHub returns the name of the hub to which a site routes its packets.
func selectedHub(g *engine.Gateway) (name string) {
	for _, p := range peersOf(g) {
		if !field(field(p, "Role"), "Spare").Interface().(*atomic.Bool).Load() {
			name = field(p, "Name").Elem().String()
		}
	}
	return name
}

// stall holds the link's packets until it ends, as a cellular modem does during a handover.
var stall = &kind{name: "stall", outage: true, cuts: true, packet: func(f *fault, t *transit) bool {
	w := t.from.site.w
	t.delay += f.end() - w.now() + time.Duration(w.struck) // The count keeps the packets in order.
	return true
}}

// policer returns a kind that drops what exceeds a rate in either direction, as on a SIM that has used up its quota.
func policer(rate int) *kind {
	const burst = 8000
	buckets := map[[2]*uplink]*netem.Queue{}
	return &kind{name: "policer", cuts: true, lossy: true, packet: func(_ *fault, t *transit) bool {
		path := [2]*uplink{t.from, t.to}
		if buckets[path] == nil {
			buckets[path] = netem.NewQueue(t.from.random)
		}
		_, err := buckets[path].Send(netem.Link{Rate: rate, Queue: burst}, time.Now(), t.size())
		return t.drop(err != nil)
	}}
}

// faultOf returns the fault of a specification.
func (t *trial) faultOf(spec faultSpec) fault {
	k := &kind{name: spec.Kind}
	switch spec.Kind {
	case "stall":
		k = stall
	case plannedRestart.name:
		k = t.restartNotingOutages()
	case "policer":
		k = policer(spec.Rate)
	case "reload":
		k.begin = t.setting(func(*settings, bool) {})
	case "set-windows":
		k.begin = t.setting(func(s *settings, on bool) {
			s.windows = t.Windows
			if on {
				s.windows = spec.Windows
			}
		})
	case "set-heartbeat":
		k.begin = t.setting(func(s *settings, on bool) { s.heartbeat = onlyIf(on, heartbeat/2) })
	case "split-off":
		k.process = true // Two of them must not overlap.
		k.begin = t.setting(func(s *settings, on bool) { s.splitOff = on })
	case "drain":
		k.process, k.begin = true, drainHub
	case "memory-limit":
		k.begin = limitMemory
	default:
		k = kindNamed(spec.Kind)
	}
	return fault{k, spec.At, spec.Length, spec.Gateway, 1}
}

// setting returns the beginning of a fault that changes the settings while it lasts.
func (t *trial) setting(change func(s *settings, on bool)) func(*fault, *site) func() {
	apply := func(on bool) {
		t.locked(func() {
			change(&t.settings, on)
			t.settings.serial++
		})
		for _, s := range t.w.sites {
			if s.isHub || !t.Managed {
				s.reload()
			}
		}
	}
	return func(*fault, *site) func() {
		apply(true)
		return func() { apply(false) }
	}
}

// reload makes a gateway read its configuration again, unless it has stopped.
func (s *site) reload() {
	g := s.running()
	if g == nil {
		return
	}
	if err := g.Reload(s.config()); err != nil {
		s.w.find(blame, "%s cannot reload: %v", s.name, err)
	}
}

func drainHub(_ *fault, s *site) (end func()) {
	g := s.running()
	must(g.SetDraining(true))
	return func() { must(g.SetDraining(false)) }
}

// limitMemory gives a gateway a memory limit, and fills it as the connections of a large fleet would. That leaves
// room for at most one more split connection.
func limitMemory(f *fault, s *site) (end func()) {
	const limit = 128 << 20
	g := s.running()
	if g == nil {
		return nil
	}
	g.SetMemoryLimit(limit)
	g.SetLiveMemory(limit)
	pool := field(partOf(g, "memory"), "connections").Interface().(*connmem.Pool)
	taken := max(0, pool.StreamRoom()*2/3-int64(f.at/ms%2)*56<<10)
	pool.Charge(taken)
	return func() {
		pool.Charge(-taken)
		g.SetLiveMemory(0)
	}
}

// followLog records the events of a gateway that can explain a reset, and looks for a change of its hub.
func (t *trial) followLog(s *site, r slog.Record) {
	note := func(times *[maxGateways][]time.Duration) {
		t.locked(func() { times[s.number] = append(times[s.number], s.w.now()) })
	}
	switch {
	case r.Message == "peer disconnected", strings.HasPrefix(r.Message, "peer is not answering"):
		note(&t.tunnelLosses)
	case r.Message == "trying new settings from the hub":
		note(&t.settingsTrials)
	case r.Message == "returned to the previous settings":
		note(&t.settingsReturns)
	case r.Message == "adopted server now uses the direct path":
		for a := range r.Attrs {
			if server, ok := a.Value.Any().(netip.AddrPort); ok {
				t.locked(func() { t.releases = append(t.releases, serverRelease{server, s.w.now()}) })
			}
		}
	}
	t.followHub(s)
}

// followHub routes a site's subnets to the hub that it uses, as the routers behind the hubs do.
func (t *trial) followHub(s *site) {
	if s.isHub || !t.SpareHub {
		return
	}
	go func() {
		time.Sleep(ms)
		g := s.running()
		if g == nil {
			return
		}
		name := selectedHub(g)
		hub := s.w.sites[slices.IndexFunc(s.w.sites, func(o *site) bool { return o.name == name })]
		t.locked(func() {
			if previous := t.hubOf[s.number]; previous != nil && previous != hub {
				s.w.note("ROUTE to the %s through the %s", s.name, name)
				t.moves = append(t.moves, move{s.number, previous.number, s.w.now() - ms})
			}
			t.hubOf[s.number] = hub
		})
	}()
}

// hubFor returns the hub that gets the servers' packets for a client.
func (t *trial) hubFor(client netip.Addr) (hub *site) {
	t.locked(func() { hub = cmp.Or(t.hubOf[siteOf(client)], t.w.sites[1]) })
	return hub
}
