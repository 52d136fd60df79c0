//go:build linux

package bench

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

// An adoptWay is a way in which unchanged devices with TLS reach their own broker, which runs on the hub.
type adoptWay int

const (
	adoptPlain      adoptWay = iota
	adoptEncrypted           // The hub has adopted the broker without its certificate.
	adoptTerminated          // The hub has adopted it with --certificate and --key.
	adoptWindows             // The same has windows of adoptWindow.
)

var adoptWays = [...]struct{ name, column string }{
	{"plain", "TLS without sheaf"}, {"routed", "adopted"}, {"split", "adopted with the certificate"}, {"split-4s", "the same with 4 s windows"},
}

// adoptWindow is the window that docs/lower-the-bill.md suggests.
const adoptWindow = 4 * time.Second

// A handshakeKind says how devices set up TLS.
type handshakeKind int

const (
	fullRSA handshakeKind = iota
	fullECDSA
	resumedRSA
)

// An adoptRow holds the results and limits of one load, in MB a month. Zero means none.
type adoptRow struct {
	load         sites.Load
	live, limits [len(adoptWays)]float64
	// without is set if the devices have client certificates. It is the row of the same load without them.
	without   *adoptRow
	protocol  *siteProtocol // protocol is nil for MQTT over TCP.
	handshake handshakeKind
}

// certificateTolerance is the share that client certificates may add to the bill of devices that send readings.
const certificateTolerance = 0.05

// withCertificates returns a row whose devices have client certificates.
func (r *adoptRow) withCertificates() *adoptRow {
	row := &adoptRow{load: r.load, without: r}
	row.load.Name += "-certificates"
	row.load.Title += ", with client certificates"
	row.limits[adoptTerminated] = r.limits[adoptTerminated]
	return row
}

// withHandshake returns a row whose devices make another kind of handshake.
func (r *adoptRow) withHandshake(kind handshakeKind, name, title string, limit float64) *adoptRow {
	row := &adoptRow{load: r.load, handshake: kind}
	row.load.Name += "-" + name
	row.load.Title += ", with " + title
	row.limits[adoptTerminated] = limit
	return row
}

// withProtocol returns a row whose devices speak another protocol.
func (r *adoptRow) withProtocol(p *siteProtocol) *adoptRow {
	row := &adoptRow{load: r.load, protocol: p}
	row.load.Name += "-" + p.name
	row.load.Title = p.title + ": " + strings.TrimSuffix(r.load.Title, ", QoS 1")
	if r.load.Idle {
		row.limits[adoptTerminated] = p.idleLimit
		row.limits[adoptWindows] = p.idleLimit
	}
	return row
}

// duration returns the time for which a row's bytes are counted. That must include one round of mosquitto's pings.
func (r *adoptRow) duration() time.Duration {
	if r.protocol != nil && r.protocol.name == "websocket" && r.load.Idle {
		return max(*sitesDuration, 5*time.Minute)
	}
	return *sitesDuration
}

// surcharge returns the share that client certificates add to that bill, or zero if it is unknown.
func (r *adoptRow) surcharge() float64 {
	if r.without == nil || r.load.Idle || r.live[adoptTerminated] == 0 || r.without.live[adoptTerminated] == 0 {
		return 0
	}
	return r.live[adoptTerminated]/r.without.live[adoptTerminated] - 1
}

func newAdoptRows() []*adoptRow {
	type limits = [len(adoptWays)]float64
	sensors := &adoptRow{load: sites.LoadNamed("5x10s"), limits: limits{adoptTerminated: 180, adoptWindows: 72}}
	idle := &adoptRow{load: sites.LoadNamed("idle30"), limits: limits{adoptTerminated: 14, adoptWindows: 14}}
	waking := &adoptRow{load: sites.LoadNamed("wake10"), limits: limits{adoptTerminated: 380}}
	rows := []*adoptRow{
		{load: sites.LoadNamed("plc"), limits: limits{adoptTerminated: 210}},
		{load: sites.LoadNamed("1x30s"), limits: limits{adoptTerminated: 15}},
		sensors, idle, waking,
		waking.withHandshake(fullECDSA, "ecdsa", "an ECDSA certificate", 290),
		waking.withHandshake(resumedRSA, "resumed", "TLS resumption", 240),
		sensors.withCertificates(), idle.withCertificates(),
	}
	for _, p := range siteProtocols {
		rows = append(rows, idle.withProtocol(p), sensors.withProtocol(p))
	}
	return rows
}

// hasColumn reports whether the row is measured over a way.
func (r *adoptRow) hasColumn(way adoptWay) bool {
	switch way {
	case adoptEncrypted:
		return r.protocol == nil && r.handshake == fullRSA
	case adoptWindows:
		return r.protocol != nil || r.limits[way] > 0
	}
	return true
}

// measurements returns the runs that the flags select.
func (r *adoptRow) measurements(t *testing.T) (all []labMeasurement) {
	name := "adopt-" + r.load.Name
	for i, way := range adoptWays {
		if r.hasColumn(adoptWay(i)) && matchesWhole(t, *sitesNames, name) && matchesWhole(t, *sitesWays, way.name) {
			run := &adoptRun{row: r, way: adoptWay(i)}
			all = append(all, labMeasurement{name + "/" + way.name, run.prepare, run.start, run.measure})
		}
	}
	return all
}

func adoptTable(rows []*adoptRow) *results.Table {
	table := &results.Table{}
	for _, r := range rows {
		for i, way := range adoptWays {
			if r.live[i] > 0 {
				table.Set(r.load.Title, way.column, results.Figure(r.live[i]))
			}
		}
	}
	return table
}

// An adoptRun measures one load over one way, in a lab of its own.
type adoptRun struct {
	row     *adoptRow
	way     adoptWay
	lab     *deployment.Lab
	clients *siteClients
	// settings has the TLS settings of each device by its client ID, if it has a certificate or keeps sessions.
	settings map[string]*tls.Config
}

const adoptedBroker = "192.0.2.2:8883"

func (r *adoptRun) prepare(t *testing.T) {
	load := r.row.load
	r.lab = newUsersLab(t, deployment.BrokerOnHub, load)
	r.lab.Sites[1].LAN, r.lab.Sites[1].Host4 = r.lab.Hub.Node, netip.MustParseAddr("10.2.0.1") // The application runs on the hub.
	r.clients = &siteClients{lab: r.lab.Lab, load: load, protocol: r.row.protocol, server: netip.MustParseAddrPort(adoptedBroker)}
	if p := r.row.protocol; p != nil {
		r.clients.server = netip.AddrPortFrom(r.clients.server.Addr(), p.port)
	}
	for i := range load.Devices {
		r.clients.sources = append(r.clients.sources, siteSource(t, load, i))
	}
}

// start starts the broker, and then adds sheaf with the commands that a user would run.
func (r *adoptRun) start() {
	l := r.lab
	l.RouteFleet()
	newChain := l.NewRSAChain
	if r.row.handshake == fullECDSA {
		newChain = l.NewECDSAChain
	}
	chain := newChain(deployment.HubName)
	secure, err := (&lab.Credentials{Authority: chain.Authority}).Config("") // It keeps no sessions, so no device resumes one.
	l.OrFatal(err)
	secure.ServerName, secure.CurvePreferences = deployment.HubName, []tls.CurveID{tls.X25519}
	r.clients.tls = func(id string) *tls.Config { return cmp.Or(r.settings[id], secure) }
	if r.row.handshake == resumedRSA {
		r.keepSessions(secure)
	}
	flags, port := chain.Flags(), r.clients.server.Port()
	switch {
	case r.row.protocol != nil:
		r.row.protocol.startBroker(l, chain, port)
		l.Hub.AwaitListening(fmt.Sprint(":", port))
	case r.row.without == nil:
		l.StartBrokerWith(l.Hub, chain)
	default:
		l.StartBrokerWith(l.Hub, chain, "cafile "+chain.Authority, "require_certificate true", "use_identity_as_username true")
		flags += r.certify(l.DevicesCAOf(chain), secure)
	}
	switch r.way {
	case adoptEncrypted:
		l.AdoptFleetOn(port, "")
	case adoptTerminated:
		l.AdoptFleetOn(port, flags)
		r.prove()
	case adoptWindows:
		l.AdoptFleetOn(port, flags)
		l.Hub.Sh(fmt.Sprintf("sheaf set split.window=%v split.confirm_window=%[1]v", adoptWindow))
	}
}

// keepSessions lets each device resume its own last TLS session.
func (r *adoptRun) keepSessions(shared *tls.Config) {
	r.settings = map[string]*tls.Config{}
	for i := range r.row.load.Devices {
		own := shared.Clone()
		own.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		r.settings[sites.ClientID(i)] = own
	}
}

// certify gives each device a certificate of its own, and returns the flags with which the hub gets their CA.
func (r *adoptRun) certify(ca *lab.DevicesCA, shared *tls.Config) (flags string) {
	r.settings = map[string]*tls.Config{}
	for i := range r.row.load.Devices + 1 { // The last client trains the compression.
		own := shared.Clone()
		own.Certificates = []tls.Certificate{ca.Issue(sites.ClientID(i), time.Now().Add(24*time.Hour))}
		r.settings[sites.ClientID(i)] = own
	}
	return ca.Flags()
}

// prove makes each certificate's first connection, which ends at the hub and happens once in its life. The hub's
// restart then shows that the proofs last.
func (r *adoptRun) prove() {
	if r.row.without == nil {
		return
	}
	for i := range len(r.settings) {
		client, err := r.clients.connectDevice(i)
		r.lab.OrFatal(err)
		client.close()
	}
	r.lab.Hub.StartGateway("sheaf up")
	r.lab.Plant.AwaitOutput("sheaf status --json", `"tunnel": true`)
}

func (r *adoptRun) measure(t *testing.T) {
	live := measureUsersLab(t, r.lab.Lab, r.clients, r.row.load.Warmup(*sitesWarmup), r.row.duration())
	r.row.live[r.way] = live
	t.Logf("%s MB a month", results.Figure(live))
	if limit := r.row.limits[r.way]; limit > 0 && live > limit {
		t.Errorf("it costs %.1f MB a month, and the target is %.0f", live, limit)
	}
	if r.way < adoptTerminated {
		return
	}
	if s := r.lab.Hub.Status().Adopted[0]; s.TLSAtSites == 0 || len(s.TLSAtHub)+len(s.TLSEncrypted) > 0 {
		t.Errorf("the site has not ended the TLS of all connections: %+v", s)
	}
}

// newUsersLab returns hosts on which sheaf is installed, with addresses for the devices of a load.
func newUsersLab(t *testing.T, broker deployment.BrokerPlace, load sites.Load) *deployment.Lab {
	setup := deployment.Setup{Broker: broker, Port: deployment.StandardPort, Clients: deployment.ClientsInLAN, IP: deployment.OverIPv4, Traffic: deployment.SendsOverTLS}
	l := deployment.NewWith(t, setup, lab.Sheaf(t), lab.Link{Delay: sites.RTT / 2})
	for i, gw := range []*userhost.Host{l.Plant, l.Hub} {
		l.Sites[i].LAN = gw.LAN.Node
		l.Sites[i].Host4 = netip.AddrFrom4([4]byte{10, byte(i + 1), 0, 10})
		// A cellular link has neither ARP nor router solicitations.
		gw.IP(fmt.Sprintf("neigh replace 192.0.2.%d lladdr %s dev wan0", 2-i, l.Sites[1-i].WANInterface().HardwareAddr))
		gw.Sysctl("net.ipv6.conf.wan0.disable_ipv6=1")
	}
	for i := 1; i <= load.Devices; i++ { // The last address is that of the client that trains the compression.
		l.Plant.LAN.IP(fmt.Sprintf("addr add %v/24 dev eth0", l.Clients().Host(i)))
	}
	return l
}

// measureUsersLab runs a load, and returns its MB a month, or zero if a message has gone wrong.
func measureUsersLab(t *testing.T, l *lab.Lab, clients *siteClients, warmup, duration time.Duration) float64 {
	run := siteRun{lab: l, warmup: warmup, duration: duration}
	counted, _, ok := run.count(t, clients)
	if !ok {
		return 0
	}
	return run.monthly(counted).total
}
