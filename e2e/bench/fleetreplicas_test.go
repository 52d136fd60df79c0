//go:build linux

package bench

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/fleet/enrol"
	"sheaf/engine/status"
)

// This file has the part of make bench-fleet in which a hub grows from one replica to four, and then loses one.
//
//	                     +-- replica --+
//	sites -- balancer ---+     ...     +--- broker
//	                     +-- replica --+

const (
	// maxShare limits a replica's sites, as a multiple of an even share.
	maxShare = 1.25
	// replicaMemory lets the first replica hold the whole fleet.
	replicaMemory = 4 * manifestMemory
	// sitesPerJoin is the ratio of the running sites to those that enrol in one measurement.
	sitesPerJoin = 20
)

// replicaSites publish half as often as meteredSites, because twice as many of them share the cores with the replicas.
var replicaSites = fleetLoad{
	Metered:    true,
	Devices:    meteredSites.Devices,
	Interval:   2 * meteredSites.Interval,
	Keepalive:  meteredSites.Keepalive,
	RTT:        meteredSites.RTT,
	PerProcess: 500, // The sites then have as many threads as the replicas.
}

// A replicaBench is a fleet whose hub runs as replicas in userspace mode. The fleetHub's gateway is the first running one.
type replicaBench struct {
	*fleetBench
	template string // template is the path of the configuration that "sheaf init" has written.
	balancer *balancer
	replicas []*lab.Gateway // replicas lists those in service.
	started  int
	assigned map[netip.Addr]bool // assigned has the tunnel addresses of the sites that have enrolled.
}

// newReplicaBench configures a hub for so many peers, of which the first sites can connect.
func newReplicaBench(t *testing.T, peers, sites int, table *fleetTable) *replicaBench {
	h := newFleetHub(t, "", replicaMemory, peers, sites).setLoad(replicaSites, "--userspace")
	b := &replicaBench{
		fleetBench: &fleetBench{fleetHub: h, table: table, size: sites},
		template:   h.Config,
		balancer:   newBalancer(h.Site),
		assigned:   make(map[netip.Addr]bool),
	}
	h.startFleet(false)
	return b
}

func benchReplicas(t *testing.T, sites int, table *fleetTable) {
	b := newReplicaBench(t, sites, sites, table)
	b.beginStage("one replica", b.startReplicas(1))
	b.record("resident memory before the sites connect", "", "%.0f MB", float64(b.Memory())/1e6)
	b.balancer.reassign(nil, b.replicas)
	b.connect(sites, true)
	b.measureReplicas()
	b.measureJoins()

	// As in a rolling update, the new replicas start before the old one stops.
	old := b.replicas[0]
	b.beginStage("four replicas", b.startReplicas(4))
	b.measureMove(sites, func() {
		b.balancer.reassign(old, b.replicas)
		old.Terminate()
	})
	b.measureReplicas()
	b.measureJoins()

	lost := b.replicas[3]
	b.beginStage("one of four replicas lost", b.replicas[:3])
	b.measureMove(b.sitesAt(lost), func() {
		lost.Kill()
		b.balancer.reassign(lost, b.replicas)
	})
	b.measureReplicas()
}

// beginStage sets the replicas that the following rows describe.
func (b *replicaBench) beginStage(name string, replicas []*lab.Gateway) {
	b.prefix = fmt.Sprintf("%d metered sites on %s: ", b.size, name)
	b.replicas = replicas
	b.Gateway = replicas[0]
}

// startReplicas starts n replicas, each on a new host.
func (b *replicaBench) startReplicas(n int) (replicas []*lab.Gateway) {
	l, router := b.lab, b.lab.Broker()
	for range n {
		b.started++
		name := fmt.Sprint("replica", b.started)
		host := &lab.Site{Router: l.AddNode(name), WAN4: lab.AddressAfter(router.WAN4, b.started)}
		host.Router.IP("link add wan0 type veth peer name "+name+" netns "+l.WAN.Namespace, "link set wan0 up",
			fmt.Sprintf("addr add %v/24 dev wan0", host.WAN4), fmt.Sprintf("route add default via %v", router.WAN4))
		host.Router.DisableOffloads("wan0")
		l.WAN.IP("link set " + name + " master br0 up")
		g := &lab.Gateway{Site: host, Config: filepath.Join(l.Dir, name, "sheaf.toml"), Control: filepath.Join(l.Dir, name, "control")}
		b.configure(g)
		g.Start()
		g.AwaitOutputCount("sheaf is up", 1, hubHangGuard)
		replicas = append(replicas, g)
	}
	return replicas
}

// configure gives a replica the shared key, peers and invitations, and its own state. The lab's hosts have one
// file system, so each needs a copy of the configuration for that.
func (b *replicaBench) configure(g *lab.Gateway) {
	shared, err := config.Load(b.template)
	b.lab.OrFatal(err)
	template, err := os.ReadFile(b.template)
	b.lab.OrFatal(err)
	text, err := configedit.Set(string(template), "enrol", "directory", strconv.Quote(shared.Enrol.Directory))
	b.lab.OrFatal(err)
	dir := filepath.Dir(g.Config)
	for key, path := range map[string]string{
		"key":        shared.Key,
		"peers_dir":  shared.PeersDir,
		"control":    g.Control,
		"state_file": filepath.Join(dir, "state"),
		"month_file": filepath.Join(dir, "month"),
	} {
		text, err = configedit.Set(text, "", key, strconv.Quote(path))
		b.lab.OrFatal(err)
	}
	b.lab.OrFatal(os.Mkdir(dir, 0o700), os.WriteFile(g.Config, []byte(text), 0o600))
}

// sitesAt returns the number of sites that a replica has heard from since their devices last had to publish.
//
// The state "up" would miss some. Sites that fell back to TLS in an overloaded move return to QUIC for minutes
// afterwards, and each is then down at its replica for a round trip, or for seconds on busy cores.
func (b *replicaBench) sitesAt(g *lab.Gateway) (sites int) {
	var list status.PeerList
	out, err := g.Sheaf("peer", "list", "--json", "--control", g.Control)
	b.lab.OrFatal(err, json.Unmarshal([]byte(out), &list))
	for _, p := range list.Peers {
		sites += oneIf(list.At.Sub(p.Heard) < b.load.Interval*3/2)
	}
	return sites
}

// measureMove makes a change that takes their replica from so many sites, and waits until every device has had a PUBACK since.
func (b *replicaBench) measureMove(sites int, change func()) {
	const row = "all back after"
	began := time.Now()
	change()
	time.Sleep(time.Second) // The PUBACKs in flight arrive.
	r := b.awaitReturn(row, fleetOrder{Talking: true, Fault: began, AcknowledgedSince: time.Now()})
	b.record(row, "", "%.1f s", r.lastConnection().Sub(began).Seconds())
	b.record("sites disturbed", fmt.Sprint(sites), "%d", r.Disturbed)
	b.record("sites that fell back to TLS", "", "%d", r.FellBack)
}

// measureReplicas measures each replica while the devices publish. It checks the shares, and all readings so far.
func (b *replicaBench) measureReplicas() {
	percents, perMessage := b.measureCPUOf(b.replicas, true, b.load.Interval/2, b.load.Interval)
	var megabytes, shares []float64
	connected := 0
	for _, g := range b.replicas {
		megabytes = append(megabytes, float64(g.Memory())/1e6)
		n := b.sitesAt(g)
		shares = append(shares, float64(n))
		connected += n
	}
	limit := maxShare * float64(b.size) / float64(len(b.replicas))
	target := fmt.Sprintf("%d in all, at most %d each", b.size, min(int(limit), b.size))
	b.check(connected == b.size && slices.Max(shares) <= limit, "sites", target, "%s", joinFigures(shares))
	b.record("resident memory", "", "%s MB", joinFigures(megabytes))
	b.record("CPU time, talking", "", "%s %% of a core, %d µs per message", joinFigures(percents), perMessage.Microseconds())
	b.record("series in the first replica's /metrics", "", "%d", strings.Count(b.get(":9474/metrics"), "\nsheaf_"))

	r := b.order(fleetOrder{Talking: true})
	b.record("connections in split mode", fmt.Sprint(b.size*b.load.Devices), "%d", r.Split)
	time.Sleep(time.Second) // The consumer catches up.
	lost := b.consumer.missing(r.Acknowledged)
	b.check(lost == 0, "acknowledged readings lost", "0", "%d of %d", lost, r.readings())
}

func joinFigures(figures []float64) string {
	var texts []string
	for _, f := range figures {
		texts = append(texts, fmt.Sprintf("%.0f", f))
	}
	return strings.Join(texts, " / ")
}

// measureJoins enrols further sites with one token, while the fleet is talking.
func (b *replicaBench) measureJoins() {
	n := max(b.size/sitesPerJoin, concurrentJoins)
	b.record("joins a second", "", "%.1f", float64(n)/b.join(b.invite(n), n))
}

// invite returns a token for so many sites.
func (b *replicaBench) invite(uses int) enrol.Token {
	cfg, err := config.Load(b.Config)
	b.lab.OrFatal(err)
	token, err := engine.Invite(cfg, nil, enrol.Invitation{Name: fmt.Sprint("batch", b.started), Uses: uses, Expires: time.Now().Add(time.Hour)})
	b.lab.OrFatal(err)
	return token
}

// join enrols n sites through the balancer, and returns how long that has taken.
func (b *replicaBench) join(token enrol.Token, n int) (seconds float64) {
	var r joinReport
	b.lab.Clients().Router.StartRole("join", joinArgs{Token: token.Text(), Dir: b.lab.Dir, First: b.peers, Count: n}).Finish(&r)
	b.peers += n
	for _, a := range r.Addresses {
		if b.assigned[a] {
			b.T.Errorf("two sites got the address %v", a)
		}
		b.assigned[a] = true
	}
	return r.Seconds
}

// benchJoinCost measures the CPU time that a join adds to five replicas whose other sites are offline. The joins are
// so far apart that they share no work.
func benchJoinCost(t *testing.T, peers int, table *fleetTable) {
	const joins, pause = 10, 5 * time.Second
	b := newReplicaBench(t, peers, 0, table)
	b.beginStage("", b.startReplicas(5))
	b.prefix = fmt.Sprintf("%d sites on five replicas: ", peers)
	b.balancer.reassign(nil, b.replicas)
	token := b.invite(1 + joins)
	b.join(token, 1)
	time.Sleep(4 * pause) // Each replica reads all files once more for its lease log.

	began := time.Now()
	busy := b.cpuTimeDuring(func() {
		for range joins {
			b.join(token, 1)
			time.Sleep(pause)
		}
	})
	length := time.Since(began)
	idle := b.cpuTimeDuring(func() { time.Sleep(length) })
	b.record("CPU time of a join", "200 ms", "%d ms", ((busy - idle) / joins).Milliseconds())
}

// cpuTimeDuring returns the CPU time that all replicas use during a call.
func (b *replicaBench) cpuTimeDuring(call func()) (used time.Duration) {
	for _, g := range b.replicas {
		used -= g.CPUTime()
	}
	call()
	for _, g := range b.replicas {
		used += g.CPUTime()
	}
	return used
}
