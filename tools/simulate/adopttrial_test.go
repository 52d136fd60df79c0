//go:build linux

package simulate

import (
	"context"
	"crypto/tls"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/testbed/certtest"
	"sheaf/netstack/tun"
)

// An adoptionTrial is one run of an adoptionCase, with gateways or as the control without them.
type adoptionTrial struct {
	*adoptionCase
	test testing.TB

	// These fields are set before the gateways start.
	w           *world
	router      *siteRouter
	broker      *adoptedBroker
	certificate brokerCertificate
	leaves      renewableCertificate
	// inspection is closed when the devices are to show their ways. It is nil unless the case judges those.
	inspection chan struct{}

	// mu guards the remaining fields. It is not held during calls into TCP or a gateway.
	mu sync.Mutex
	adoptionRecord
}

// A brokerCertificate has the TLS settings of the hosts, and the files for the hub.
type brokerCertificate struct {
	client, server *tls.Config
	file, keyFile  string
	// caFile and caKeyFile are empty unless the devices have certificates.
	caFile, caKeyFile string
}

func (t *adoptionTrial) locked(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

func (t *adoptionTrial) basePlan() *plan {
	return &plan{seed: t.Seed, link: t.Link, carriers: t.Carriers, ownBroker: true, setUp: t.setUp, script: t.run}
}

// controlPlan returns the plan of a run without gateways. It has the shared faults at the times at which they have
// happened with gateways, where the faults of processes wait for each other.
func (t *adoptionTrial) controlPlan(happened []adoptionEvent) *plan {
	p := t.basePlan()
	p.plain = true
	for _, e := range happened {
		if e.kind.isShared() {
			p.faults = append(p.faults, t.faultOf(incident{Kind: e.kind, At: e.from, Length: e.to - e.from}))
		}
	}
	return p
}

func (t *adoptionTrial) adoptedPlan() *plan {
	p := t.basePlan()
	// An adopted connection ends in the site's gateway in both modes, so its packets are not compared.
	p.split, p.draining = new(config.Split), drainLimit
	p.adopts, p.configure, p.prepare = true, t.configure, t.prepare
	if t.Metered {
		p.profile = config.ProfileMetered
	}
	for _, f := range t.Faults {
		p.faults = append(p.faults, t.faultOf(f))
	}
	return p
}

// faultOf returns the fault of an incident. The fault has the name of the incident's kind.
func (t *adoptionTrial) faultOf(f incident) fault {
	var k kind
	gateway := 1
	switch f.Kind {
	case coverageGap:
		k = *kindNamed("blackout")
	case downlinkGap:
		k.packet = func(_ *fault, p *transit) bool { return p.drop(p.from.site.isHub) }
	case hubClockIsWrong:
		k = *kindNamed("clock-jump")
	case siteClockIsWrong:
		k, gateway = *kindNamed("clock-jump"), 0
	case tunnelBlocked:
		k.packet = func(_ *fault, p *transit) bool { return p.drop(!p.direct) }
	case tunnelStalls, hubFreezes:
		k.packet = func(f *fault, p *transit) bool { return !p.direct && stall.packet(f, p) }
		if f.Kind == hubFreezes && exact {
			k = *kindNamed("sigstop")
		}
	case hubCrashes:
		k = *kindNamed("kill")
	case hubRestarts:
		k = *kindNamed("restart")
	case siteCrashes:
		k, gateway = *kindNamed("kill"), 0
	case siteRestarts:
		k, gateway = *kindNamed("restart"), 0
	case brokerRestarts:
		k.process = true // Two of them must not overlap.
		fallthrough
	default:
		k.begin = func(*fault, *site) func() { return t.beginAtHosts(&f) }
	}
	if !k.available() { // The fault keeps its time, so that both runtimes judge a case by the same deadlines.
		k = kind{mild: k.mild, begin: func(*fault, *site) func() { return nil }}
	}
	k.name = string(f.Kind)
	return fault{&k, f.At, f.Length, gateway, 1}
}

// beginAtHosts begins an incident of the broker or the devices, and returns what ends it, or nil.
func (t *adoptionTrial) beginAtHosts(f *incident) (end func()) {
	switch b := t.broker; f.Kind {
	case brokerRestarts:
		b.stop(endedByExit)
		return b.start
	case brokerRestartsBehindProxy, brokerRestartsBehindTLSProxy:
		b.restart()
	case brokerRestartsBusy:
		b.stall(f.Length)
		b.restart()
	case brokerStalls:
		b.stall(f.Length)
	case deviceClocksAreWrong:
	case hubRenewsFirst:
		t.renewAtHub()
		return t.renewAtBroker
	case brokerRenewsFirst:
		t.renewAtBroker()
		return t.renewAtHub
	case brokerRestartsRenewed:
		t.renewAtBroker()
		b.restart()
		return t.renewAtHub
	case certificateExpires:
		return func() {
			t.renewAtHub()
			t.renewAtBroker()
		}
	default:
		return b.ban(f)
	}
	return nil
}

// isDuring reports whether a fault of a kind is going on.
func (t *adoptionTrial) isDuring(k incidentKind) (isActive bool) {
	t.w.locked(func() { isActive = slices.ContainsFunc(t.w.active, func(f *fault) bool { return f.name == string(k) }) })
	return isActive
}

// setUp creates the networks at both ends, and starts the broker.
func (t *adoptionTrial) setUp(w *world) {
	w.note("RUN without gateways: %v", w.plan.plain)
	t.w = w
	if t.Broker.TLS != noTLS {
		t.certificate = newBrokerCertificate(t.test, w.dir)
	}
	if t.Broker.RequiresCertificates {
		t.certificate.requireClientCertificates(t.test, w.dir)
	}
	if t.judgesWays() {
		t.inspection = make(chan struct{})
	}
	if t.judgesWays() && t.Broker.TLS != noTLS {
		t.setUpTLS()
	}
	devices, centre := newLAN(w.sites[0]), newLAN(w.sites[1])
	t.router = newSiteRouter(devices, centre, t.Broker.IPv6)
	t.router.hasOneHost = t.OneHost
	t.router.onInstall = func() { t.locked(func() { t.installations = append(t.installations, w.now()) }) }
	t.broker.w, t.broker.machine = w, centre.boot(t.Broker.address().Addr())
	w.sites[1].lanHost = centre.boot(relayAddr(t.Broker.IPv6))
	centre.admits = t.broker.admits
	t.broker.start()
}

func newBrokerCertificate(t testing.TB, dir string) (c brokerCertificate) {
	ca := certtest.NewCA(t, "CA")
	leaf := ca.Issue(t, certtest.Leaf{Name: brokerName, Hosts: []string{brokerName}, Until: time.Now().AddDate(1, 0, 0)})
	curves := []tls.CurveID{tls.X25519}
	c.file, c.keyFile = certtest.Write(t, dir, "broker", leaf)
	c.server = &tls.Config{Certificates: []tls.Certificate{leaf}, CurvePreferences: curves}
	// The CA would expire during a long run.
	issued := time.Now()
	c.client = &tls.Config{ServerName: brokerName, RootCAs: ca.Pool(), CurvePreferences: curves, Time: func() time.Time { return issued }}
	return c
}

// adoptions returns the hub's [[adoption]] table for a server, if it needs one.
func (c *brokerCertificate) adoptions(server netip.AddrPort, use tlsUse) []config.Adoption {
	table := config.Adoption{Server: server.String(), Certificate: c.file, PrivateKey: c.keyFile, ClientCA: c.caFile, ClientCAKey: c.caKeyFile}
	switch use {
	case tlsEndsAtSite:
		table.Sign = new(true) // The certificate has a name, but the hub adopts an address.
	case noTLS, tlsPassedThrough:
		return nil
	}
	return []config.Adoption{table}
}

func (t *adoptionTrial) configure(s *site, c *engine.Config) {
	if !t.Split {
		c.Split = nil
	}
	if !s.isHub {
		c.SettingsFrom, c.Peers[0].Allowed = c.Peers[0].Name, subnets(2) // The site has no route to the broker.
		return
	}
	server := t.Broker.address()
	c.Sites = &config.Sites{Adopt: []string{server.String()}}
	c.TUN = &config.TUN{Address: engine.Prefixes{{Prefix: netip.MustParsePrefix("10.99.0.1/24")}}}
	c.Adoptions = t.certificate.adoptions(server, t.Broker.TLS)
	setDeviceAddresses(c, t.Broker.DeviceAddresses)
}

func (t *adoptionTrial) prepare(s *site, g *engine.Gateway) {
	if s.isHub && t.Broker.OnHub {
		addOwnAddresses(s, g, t.Broker.address().Addr())
	}
}

// addOwnAddresses tells a gateway that its host has some addresses. Without a TUN interface it does not ask the kernel.
func addOwnAddresses(s *site, g *engine.Gateway, own ...netip.Addr) {
	router := field(reflect.ValueOf(g), "router").Elem().Interface().(interface {
		SetLocal(cfg *engine.Config, host tun.HostNetworks, forwarding bool)
	})
	var host tun.HostNetworks
	for _, a := range own {
		host.Own = append(host.Own, netip.PrefixFrom(a, a.BitLen()))
	}
	router.SetLocal(s.config(), host, true)
	must(g.Reload(s.config()))
}

// An adoptionEvent is a fault as it has happened.
type adoptionEvent struct {
	span
	kind incidentKind
}

// events returns the faults of a run that has ended.
func (t *adoptionTrial) events() (all []adoptionEvent) {
	for _, f := range t.w.past {
		all = append(all, adoptionEvent{span{f.at, f.end()}, incidentKind(f.name)})
	}
	return all
}

func newAdoptionTrial(test testing.TB, c *adoptionCase) *adoptionTrial {
	t := &adoptionTrial{adoptionCase: c, test: test}
	t.broker, t.hellos = &adoptedBroker{trial: t}, map[helloRandom]bool{}
	return t
}

const (
	// lastDelivery is how long the hosts run after their last messages.
	lastDelivery = 20 * sec
	// longestRun is how long after the horizon a run waits for the devices to return to the tunnel.
	longestRun = 5 * time.Hour
)

func (t *adoptionTrial) run(w *world) {
	ctx, stop := context.WithCancel(w.ctx)
	var running sync.WaitGroup
	var devices []*adoptedDevice
	for i := range t.Devices {
		d := &adoptedDevice{deviceSpec: &t.Devices[i], trial: t, w: w, number: i, sessionCache: tls.NewLRUClientSessionCache(1)}
		if t.OneHost && i > 0 {
			d.machine = devices[0].machine
		} else {
			d.boot()
		}
		devices = append(devices, d)
		running.Go(func() { d.run(ctx) })
	}
	w.sleepUntil(t.horizon())
	if t.judgesWays() {
		t.inspect()
	} else {
		t.awaitReturn()
	}
	t.locked(func() { t.stopped = w.now() })
	time.Sleep(lastDelivery)
	t.broker.stop(endedByEndOfTest)
	stop()
	running.Wait()
	w.checkRelease(func() bool { return true })
	for _, d := range devices {
		d.machine.powerOff()
	}
	t.broker.machine.powerOff()
}

// awaitReturn returns once the faults are over, and the devices are back in the tunnel.
func (t *adoptionTrial) awaitReturn() {
	w := t.w
	for read(w, &w.pending) > 0 || !w.plan.plain && !t.areAllInTunnel() && w.now() < t.horizon()+longestRun {
		time.Sleep(5 * sec)
	}
}

// dueUnlessStopped is like due, but returns never once the hosts have sent their last messages.
func (t *adoptionTrial) dueUnlessStopped(d *deviceSpec, n int) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped != 0 && t.due(d, n) > t.stopped {
		return never
	}
	return t.due(d, n)
}

// areAllInTunnel reports whether each device's latest message has used the tunnel, and was sent after the horizon. A device
// that hides its success may have used either path.
func (t *adoptionTrial) areAllInTunnel() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for device := range t.Devices {
		if !t.isInTunnel(device) {
			return false
		}
	}
	return true
}

func (t *adoptionTrial) isInTunnel(device int) bool {
	for _, s := range slices.Backward(t.sessions) {
		if s.attempt.device != device {
			continue
		}
		for n := range s.attempt.arrived {
			if n != birth && s.attempt.sent[n] > t.horizon() {
				return !s.isDirect || t.hidesItsSuccess(&t.Devices[device])
			}
		}
		break
	}
	return false
}
