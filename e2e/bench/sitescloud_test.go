//go:build linux

package bench

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"testing"

	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

// A cloudWay is a way in which devices with TLS and their own certificates reach a managed broker.
type cloudWay int

const (
	cloudPlain   cloudWay = iota
	cloudRouted           // The tunnel carries the devices' TLS in split mode, and cannot decrypt it.
	cloudSplit            // The hub and the site are set up as in docs/cloud.md.
	cloudWindows          // The same has windows of 10 s.
)

var cloudWays = [...]struct{ name, column string }{
	{"plain", "TLS without sheaf"}, {"routed", "TLS through split mode"}, {"split", "cloud set-up"}, {"split-10s", "cloud set-up with 10 s windows"},
}

// A cloudRow holds the results and limits of one load, in MB a month. Zero means none.
type cloudRow struct {
	load         sites.Load
	live, limits [len(cloudWays)]float64
}

func newCloudRows() []*cloudRow {
	return []*cloudRow{
		{load: sites.LoadNamed("1x30s"), limits: [...]float64{cloudSplit: 15, cloudWindows: 15}},
		{load: sites.LoadNamed("5x10s"), limits: [...]float64{cloudSplit: 160, cloudWindows: 38}},
	}
}

// measurements returns the runs that the flags select.
func (r *cloudRow) measurements(t *testing.T) (all []labMeasurement) {
	name := "cloud-" + r.load.Name
	for i, way := range cloudWays {
		if matchesWhole(t, *sitesNames, name) && matchesWhole(t, *sitesWays, way.name) {
			run := &cloudRun{row: r, way: cloudWay(i)}
			all = append(all, labMeasurement{name + "/" + way.name, run.prepare, run.start, run.measure})
		}
	}
	return all
}

func cloudTable(rows []*cloudRow) *results.Table {
	table := &results.Table{}
	for _, r := range rows {
		for i, way := range cloudWays {
			if r.live[i] > 0 {
				table.Set(r.load.Title, way.column, results.Figure(r.live[i]))
			}
		}
	}
	return table
}

// A cloudRun measures one load over one way, in a lab of its own.
type cloudRun struct {
	row     *cloudRow
	way     cloudWay
	lab     *deployment.Lab
	clients *siteClients
}

func (r *cloudRun) prepare(t *testing.T) {
	r.lab = newUsersLab(t, deployment.BrokerInCloud, r.row.load)
}

// start starts the broker, and connects the site to it.
func (r *cloudRun) start() {
	l := r.lab
	server := "10.2.0.10:8883"
	switch r.way {
	case cloudPlain:
		l.StartCloud()
		for i, gw := range []*userhost.Host{l.Plant, l.Hub} {
			gw.Sysctl("net.ipv4.ip_forward=1")
			gw.IP(fmt.Sprintf("route add default via 192.0.2.%d", 2-i))
			gw.LAN.IP(fmt.Sprintf("route add default via 10.%d.0.1 congctl cubic", i+1))
		}
	case cloudRouted:
		l.StartCloud()
		l.InitHub("--broker " + server)
		l.Join(" --subnet 10.1.0.0/24", "")
	default:
		l.Enrol()
		server = l.Route.Devices.Broker
	}
	roots := l.Cloud.CA.Pool()
	if r.way >= cloudSplit {
		roots = l.SiteCA()
	}
	if r.way == cloudWindows {
		l.Hub.Sh(fmt.Sprintf("sheaf set split.window=%v split.confirm_window=%[1]v", siteWindow))
	}
	r.clients = &siteClients{lab: l.Lab, load: r.row.load, server: netip.MustParseAddrPort(server)}
	r.clients.tls = func(id string) *tls.Config { return l.DeviceTLS(id, roots) }
	for i := range r.row.load.Devices {
		r.clients.sources = append(r.clients.sources, r.row.load.Readings(i))
	}
}

func (r *cloudRun) measure(t *testing.T) {
	live := measureUsersLab(t, r.lab.Lab, r.clients, r.row.load.Warmup(*sitesWarmup), *sitesDuration)
	r.row.live[r.way] = live
	if limit := r.row.limits[r.way]; limit > 0 && live > limit {
		t.Errorf("it costs %.1f MB a month, and the target is %.0f", live, limit)
	}
}
