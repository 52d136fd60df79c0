package bench

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"testing"

	"sheaf/internal/testbed/lab"
	"sheaf/internal/testbed/lab/deployment"
	"sheaf/internal/testbed/lab/userhost"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
	"sheaf/netstack/certtest"
)

// An adoptWay is a way in which unchanged devices with TLS reach their own broker, which runs on the hub.
type adoptWay int

const (
	adoptPlain      adoptWay = iota
	adoptEncrypted           // The hub has adopted the broker without its certificate.
	adoptTerminated          // The hub has adopted it with --certificate and --key.
)

var adoptWays = [...]struct{ name, column string }{
	{"plain", "TLS without sheaf"}, {"routed", "adopted"}, {"split", "adopted with the certificate"},
}

// adoptLimit is the target for adoptTerminated, in MB a month.
const adoptLimit = 180

// An adoptRow holds the results of one load, in MB a month. Zero means none.
type adoptRow struct {
	load sites.Load
	live [len(adoptWays)]float64
}

// measurements returns the runs that the flags select.
func (r *adoptRow) measurements(t *testing.T) (all []labMeasurement) {
	name := "adopt-" + r.load.Name
	for i, way := range adoptWays {
		if matchesWhole(t, *sitesNames, name) && matchesWhole(t, *sitesWays, way.name) {
			run := &adoptRun{row: r, way: adoptWay(i)}
			all = append(all, labMeasurement{name + "/" + way.name, run.prepare, run.start, run.measure})
		}
	}
	return all
}

func (r *adoptRow) table() *results.Table {
	table := &results.Table{}
	for i, way := range adoptWays {
		if r.live[i] > 0 {
			table.Set(r.load.Title, way.column, results.Figure(r.live[i]))
		}
	}
	return table
}

// An adoptRun measures one way, in a lab of its own.
type adoptRun struct {
	row     *adoptRow
	way     adoptWay
	lab     *deployment.Lab
	clients *siteClients
}

const adoptedBroker = "192.0.2.2:8883"

func (r *adoptRun) prepare(t *testing.T) {
	r.lab = newUsersLab(t, deployment.BrokerOnHub)
	r.lab.Sites[1].LAN, r.lab.Sites[1].Host4 = r.lab.Hub.Node, netip.MustParseAddr("10.2.0.1") // The application runs on the hub.
}

// start starts the broker, and then adds sheaf with the commands that a user would run.
func (r *adoptRun) start() {
	l := r.lab
	l.Plant.Sysctl("net.ipv4.ip_forward=1")
	l.Plant.Run("nft", "table ip nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }")
	l.Plant.LAN.IP("route add default via 10.1.0.1 congctl cubic")
	certificate, key := certtest.Write(l.T, l.Dir, "broker", l.CA.Issue(l.T, certtest.Leaf{Hosts: []string{"gw.example.net"}}))
	config := fmt.Sprintf("user root\nallow_anonymous true\nset_tcp_nodelay true\nlistener 1883\nlistener 8883\ncertfile %s\nkeyfile %s\n", certificate, key)
	l.Hub.Start("echo '" + config + "' >/run/broker.conf && exec mosquitto -c /run/broker.conf").AwaitOutput("running")
	if r.way != adoptPlain {
		l.InitHub("")
		l.Join(" --subnet 10.1.0.0/24", "")
		adopt := "sheaf set adopt+=gw.example.net:8883"
		if r.way == adoptTerminated {
			adopt += " --certificate " + certificate + " --key " + key
		}
		l.Hub.Sh(adopt)
		l.Plant.AwaitOutput("sheaf status --json", `"tunnel": true`)
	}
	secure := &tls.Config{RootCAs: l.CA.Pool(), ServerName: "gw.example.net", CurvePreferences: []tls.CurveID{tls.X25519}}
	r.clients = &siteClients{lab: l.Lab, load: r.row.load, server: netip.MustParseAddrPort(adoptedBroker), tls: func(string) *tls.Config { return secure }}
	for i := range r.row.load.Devices {
		r.clients.sources = append(r.clients.sources, r.row.load.Readings(i))
	}
}

func (r *adoptRun) measure(t *testing.T) {
	live := measureUsersLab(t, r.lab.Lab, r.clients)
	r.row.live[r.way] = live
	if r.way == adoptTerminated && live > adoptLimit {
		t.Errorf("it costs %.1f MB a month, and the target is %d", live, adoptLimit)
	}
}

// newUsersLab returns hosts on which sheaf is installed, with addresses for the devices of a load.
func newUsersLab(t *testing.T, broker deployment.BrokerPlace) *deployment.Lab {
	setup := deployment.Setup{Broker: broker, Port: deployment.StandardPort, Clients: deployment.ClientsInLAN, IP: deployment.OverIPv4, Traffic: deployment.SendsOverTLS}
	l := deployment.NewWith(t, setup, lab.Sheaf(t), lab.Link{Delay: sites.RTT / 2})
	for i, gw := range []*userhost.Host{l.Plant, l.Hub} {
		l.Sites[i].LAN = gw.LAN.Node
		l.Sites[i].Host4 = netip.AddrFrom4([4]byte{10, byte(i + 1), 0, 10})
		// A cellular link has neither ARP nor router solicitations.
		gw.IP(fmt.Sprintf("neigh replace 192.0.2.%d lladdr %s dev wan0", 2-i, l.Sites[1-i].WANInterface().HardwareAddr))
		gw.Sysctl("net.ipv6.conf.wan0.disable_ipv6=1")
	}
	for i := 1; i < deployment.CloudDevices; i++ {
		l.Plant.LAN.IP(fmt.Sprintf("addr add %v/24 dev eth0", l.Clients().Host(i)))
	}
	return l
}

// measureUsersLab runs a load, and returns its MB a month, or zero if a message has gone wrong.
func measureUsersLab(t *testing.T, l *lab.Lab, clients *siteClients) float64 {
	run := siteRun{lab: l, warmup: *sitesWarmup, duration: *sitesDuration}
	counted, _, ok := run.count(t, clients)
	if !ok {
		return 0
	}
	return run.monthly(counted).total
}
