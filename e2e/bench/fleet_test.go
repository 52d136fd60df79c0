//go:build linux

package bench

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/supervisor"
)

var (
	fleetSites = flag.Int("fleet.sites", 0, "bench-fleet: the number of sites with five devices; the replicas have twice as many, and so has the limited hub, with one device each")
	fleetPeers = flag.Int("fleet.peers", 10_000, "bench-fleet: the largest number of configured peers")
	fleetOnly  = flag.String("fleet.only", ".*", "bench-fleet: a regular expression for the parts to run, such as metered or limited/pause30")
	fleetLarge = flag.Int("fleet.large", 10_000, "bench-fleet: the number of sites of the large hub")
	fleetTLS   = flag.Int("fleet.tls", 500, "bench-fleet: the number of sites that end the TLS of 16 devices; the hub that ends it has 2/5 as many")
	fleetCrowd = flag.Int("fleet.crowd", 1000, "bench-fleet: the number of sites with 50 idle TLS devices")
	fleetRamp  = flag.Duration("fleet.ramp", 30*time.Minute, "bench-fleet: the time after which no more of those sites start")
	fleetHold  = flag.Duration("fleet.hold", 5*time.Minute, "bench-fleet: how long those devices must stay connected")
	fleetIdle  = flag.Duration("fleet.idle", 2*time.Minute, "bench-fleet: how long idle sites are measured; the Go runtime collects garbage every two minutes")
	fleetPage  = flag.String("fleet.page", "", "bench-fleet: a Markdown page whose data file and tables are updated")
)

// manifestMemory is the limit that a gateway derives from the 1 GiB of its unit or manifest.
const manifestMemory = 1 << 30 / 10 * 9

// A fleetTable has a row for each measurement, and a column for each build.
type fleetTable struct {
	results.Table
	t     *testing.T
	build string // build names the column that is being measured.
}

// add records a result. It stores the table at once, so that a later failure loses nothing.
func (f *fleetTable) add(name, target, format string, args ...any) {
	f.Set(name, "target", target)
	f.Set(name, f.build, fmt.Sprintf(format, args...))
	f.t.Logf("%s: %s", name, f.Get(name, f.build))
	publishTable(f.t, &f.Table, *fleetPage, "fleet")
}

func secondsFor(f func()) float64 {
	began := time.Now()
	f()
	return time.Since(began).Seconds()
}

// medianSeconds returns the median duration of three calls.
func medianSeconds(f func()) float64 {
	return slices.Sorted(slices.Values([]float64{secondsFor(f), secondsFor(f), secondsFor(f)}))[1]
}

// A fleetSetup is a hub with its sites. The selected scenarios run on it in turn.
type fleetSetup struct {
	name  string
	title string // title follows the number of sites in the names of the rows.
	load  fleetLoad
	// At first, size sites connect. The hub knows spare further ones.
	size, spare int
	gibibytes   int
	cpuPercent  int
	oneAddress  bool
	scenarios   []fleetScenario
}

// A fleetScenario measures rows that no other scenario has.
type fleetScenario struct {
	name string
	run  func(*fleetBench)
}

func fleetSetups() []fleetSetup {
	load, crash := fleetScenario{"load", (*fleetBench).measureLoad}, fleetScenario{"crash", (*fleetBench).measureCrash}
	carry := fleetScenario{"carry", (*fleetBench).measureCarryOver}
	ordinary := []fleetScenario{
		load, {"idle", (*fleetBench).measureIdle}, carry, crash, {"restart", (*fleetBench).measureRestarts}, {"full", (*fleetBench).measureFull},
	}
	short, medium, long := pauseScenario(5*time.Second), pauseScenario(30*time.Second), pauseScenario(2*time.Minute)
	withTLS := []fleetScenario{{"load", (*fleetBench).measureTLSMemory}, {"crash", (*fleetBench).measureReturn}}
	// Large messages also enlarge each site's codec, for which a full hub has no room.
	records := []fleetScenario{{"records", (*fleetBench).measureLargestRecords}}
	crowd := []fleetScenario{{"idle", (*fleetBench).measureCrowd}, carry}
	aged := []fleetScenario{{"year", (*fleetBench).measureAge}}
	n := *fleetSites
	return []fleetSetup{
		{name: "aged", title: "aged sites", load: agedSites(n), size: n, gibibytes: 1, scenarios: aged},
		{name: "metered", title: "metered sites", load: meteredSites, size: n, spare: 3 * n / 2, gibibytes: 1, scenarios: ordinary},
		{name: "packet", title: "sites in packet mode", load: busySites, size: n, spare: 3 * n / 2, gibibytes: 1, scenarios: ordinary},
		{name: "nat", title: "sites behind one NAT address", load: busySites, size: n, gibibytes: 1, oneAddress: true, scenarios: []fleetScenario{crash}},
		{name: "sitetls", title: "sites that end TLS", load: tlsSites(tlsAtSites), size: *fleetTLS, gibibytes: 1, scenarios: withTLS},
		{name: "hubtls", title: "sites whose hub ends TLS", load: tlsSites(tlsAtHub), size: *fleetTLS * 2 / 5, gibibytes: 1, scenarios: withTLS},
		{name: "bigtls", title: "sites that end TLS", load: tlsSites(tlsAtSites), size: *fleetTLS / 5, gibibytes: 1, scenarios: records},
		{name: "crowd", title: "sites of 50 TLS devices", load: crowdedSites(), size: *fleetCrowd, gibibytes: 8, scenarios: crowd},
		{name: "limited", title: "sites, limited hub", load: sparseSites, size: 2 * n, gibibytes: 5, cpuPercent: 25, scenarios: []fleetScenario{medium, short, long, crash}},
		{name: "large", title: "sites of one device", load: sparseSites, size: *fleetLarge, gibibytes: 6, scenarios: []fleetScenario{load, short, long, crash}},
	}
}

// TestBenchFleet is make bench-fleet. With -previous, it measures that release too, in packet mode.
func TestBenchFleet(t *testing.T) {
	if *fleetSites == 0 {
		t.Skip("a benchmark: see the bench targets in make help")
	}
	lab.Require(t)
	lab.Sheaf(t)
	table := &fleetTable{t: t, build: "result"}
	benchFleetBuild(t, "", table)
	if *benchPrevious != "" {
		table.build = "previous"
		benchFleetBuild(t, *benchPrevious, table)
	}
	fmt.Printf("\n%v\n", table)
}

// benchFleetBuild runs the selected parts. A program other than "" is the path of an earlier release.
func benchFleetBuild(t *testing.T, program string, table *fleetTable) {
	parts := []string{"configured", "settings", "replicas", "joins"}
	if chosen(*fleetOnly, "configured") {
		for _, peers := range []int{*fleetPeers / 10, *fleetPeers} {
			t.Run("configured", func(t *testing.T) { benchConfigured(newFleetHub(t, program, 0, peers, 0), table) })
		}
	}
	if n := *fleetSites; program == "" && chosen(*fleetOnly, "settings") {
		t.Run("settings", func(t *testing.T) { benchSettings(newFleetHub(t, "", manifestMemory, n, n), table) })
	}
	if program == "" && chosen(*fleetOnly, "replicas") {
		t.Run("replicas", func(t *testing.T) { benchReplicas(t, 2**fleetSites, table) })
	}
	if program == "" && chosen(*fleetOnly, "joins") {
		t.Run("joins", func(t *testing.T) { benchJoinCost(t, *fleetPeers, table) })
	}
	for _, setup := range fleetSetups() {
		parts = append(parts, setup.name)
		var selected []fleetScenario
		for _, scenario := range setup.scenarios {
			part := setup.name + "/" + scenario.name
			parts = append(parts, part)
			if chosen(*fleetOnly, setup.name) || chosen(*fleetOnly, part) {
				selected = append(selected, scenario)
			}
		}
		if len(selected) == 0 || program != "" && setup.load.Metered {
			continue
		}
		t.Run(setup.name, func(t *testing.T) {
			b := startFleetBench(t, program, setup, table)
			for _, scenario := range selected {
				t.Logf("%s took %.0f s", scenario.name, secondsFor(func() { scenario.run(b) }))
			}
		})
	}
	if !slices.ContainsFunc(parts, func(part string) bool { return chosen(*fleetOnly, part) }) {
		t.Fatalf("-fleet.only %q matches none of: %s", *fleetOnly, strings.Join(parts, ", "))
	}
}

// A fleetBench is a fleetSetup that is running.
type fleetBench struct {
	*fleetHub
	table  *fleetTable
	prefix string // prefix begins the names of the rows.
	size   int

	emptyResident, emptyHeap float64   // These are the hub's bytes before any site connected.
	connectedAt              time.Time // connectedAt is when all devices were first connected.
}

func startFleetBench(t *testing.T, program string, s fleetSetup, table *fleetTable) *fleetBench {
	peers := s.size + s.spare
	h := newFleetHub(t, program, s.gibibytes*manifestMemory, peers, peers).setLoad(s.load)
	h.Store = supervisor.NewStore(t, 1)
	h.pin()
	h.startAndWait()
	b := &fleetBench{
		fleetHub: h, table: table, size: s.size,
		emptyResident: float64(h.Memory()), emptyHeap: h.heap(),
	}
	h.startFleet(s.oneAddress)
	if s.load.IsCrowd {
		b.size = h.connectCrowd(s.size)
	} else {
		h.connect(s.size, true)
	}
	b.prefix = fmt.Sprintf("%d %s: ", b.size, s.title)
	b.connectedAt = time.Now()
	h.cpuPercent = s.cpuPercent
	h.limitCPU()
	return b
}

func (b *fleetBench) record(name, target, format string, args ...any) {
	b.table.add(b.prefix+name, target, format, args...)
}

// check is like record, and fails the benchmark if this build has missed the target.
func (b *fleetBench) check(met bool, name, target, format string, args ...any) {
	b.record(name, target, format, args...)
	if !met && b.Program == "" {
		b.T.Errorf("%s%s: the target is %s", b.prefix, name, target)
	}
}

// warmUp lets the devices publish, and waits until the fleet has been running for d.
func (b *fleetBench) warmUp(d time.Duration) {
	b.order(fleetOrder{Talking: true})
	lab.SleepUntil(b.connectedAt.Add(d))
}

// measureLoad measures the hub while the devices publish.
func (b *fleetBench) measureLoad() {
	percent, perMessage := b.measureCPU(true, 20*time.Second, max(30*time.Second, b.load.Interval))
	b.record("CPU time, talking", "", "%.0f %% of a core, %d µs per message", percent, perMessage.Microseconds())
	resident, sites := float64(b.Memory()), float64(b.size)
	b.record("resident memory", "", "%.0f MB", resident/1e6)
	b.record("resident memory / Go heap per site", "0.6 / 0.6 MB", "%.2f / %.2f MB", (resident-b.emptyResident)/1e6/sites, (b.heap()-b.emptyHeap)/1e6/sites)
	b.record("connections broken without a fault", "0", "%d", b.order(fleetOrder{Talking: true}).Broken)
	var metrics string
	seconds := medianSeconds(func() { metrics = b.get(":9474/metrics") })
	b.record("/metrics in summary mode", "0.5 MB, 0.1 s", "%.2f MB, %.2f s", float64(len(metrics))/1e6, seconds)
	b.record("status", "", "%.2f s", medianSeconds(func() { b.command("status") }))
}

// measureIdle measures the hub while the devices only keep their connections alive.
func (b *fleetBench) measureIdle() {
	limit, warmUp := 1.5, *fleetIdle/2
	if b.load.Metered {
		// The hub pings the broker more often for a new connection, until it knows the client's pace.
		const earlyPings = 140 * time.Second
		limit, warmUp = 4, max(warmUp, time.Until(b.connectedAt.Add(earlyPings)))
	}
	percent, _ := b.measureCPU(false, warmUp, *fleetIdle)
	b.check(percent <= limit, "CPU time, idle", fmt.Sprint(limit, " % of a core"), "%.1f %% of a core", percent)
}

// benchConfigured measures a hub whose peers never connect.
func benchConfigured(h *fleetHub, table *fleetTable) {
	name, target := fmt.Sprintf("%d configured peers: ", h.peers), func(s string) string { return s }
	if h.peers != 10_000 {
		target = func(string) string { return "" }
	}
	command := func(args ...string) string {
		var err error
		if seconds := medianSeconds(func() { _, err = h.command(args...) }); err == nil {
			return fmt.Sprintf("%.2f s", seconds)
		}
		return "fails"
	}
	start := secondsFor(h.startAndWait)
	memory := float64(h.Memory())
	table.add(name+"start, add one, status", target("3 s, 0.5 s, 1 s"), "%.2f s, %.2f s, %s", start, secondsFor(h.addPeer), command("status"))
	table.add(name+"peer list, the page", "", "%s, %.2f s", command("peer", "list", "--sort", "seen"),
		secondsFor(func() { h.get(":9477/status?sort=state&limit=10") }))
	table.add(name+"resident memory", "", "%.0f MB", memory/1e6)
}

// benchSettings measures from a reload of the hub until all its sites have reported that they use new
// settings. The sites are silent, so that all bytes on the link count.
func benchSettings(h *fleetHub, table *fleetTable) {
	base, err := os.ReadFile(h.Config)
	h.lab.OrFatal(err)
	h.managed = true
	write := func(keys string, address int) {
		h.lab.OrFatal(os.WriteFile(h.Config, fmt.Appendf(slices.Clone(base), "[sites]\n%s\n[[sites.hub]]\nname = 'hub'\nendpoint = '%v:4747'\nfingerprint = %q\n",
			keys, lab.AddressAfter(h.Site.WAN4, address), h.Fingerprint), 0o600))
	}
	await := func() {
		lab.Eventually(h.T, 2*lab.HangGuard, func() string {
			time.Sleep(time.Second)
			var list status.PeerList
			out, _ := h.command("peer", "list", "--json", "--top", "1")
			err := json.Unmarshal([]byte(out), &list)
			return lab.MissingUnless(list.Settings[status.SettingsCurrent] == h.peers, fmt.Sprint(list.Settings, err))
		})
	}
	change := func(name, target, keys string, address int) (seconds, each float64) {
		time.Sleep(15 * time.Second) // Sites that fell back to TCP return to QUIC, and the link falls quiet.
		write(keys, address)
		before := h.wanBytes()
		seconds = secondsFor(func() {
			if out, err := h.command("reload"); err != nil {
				h.T.Fatalf("reloading the hub: %v: %s", err, out)
			}
			await()
		})
		time.Sleep(2 * time.Second) // The last acknowledgements arrive.
		each = (h.wanBytes() - before) / 1e3 / float64(h.peers)
		table.add(fmt.Sprintf("%d sites: %s", h.peers, name), target, "%.1f s, %.2f kB each", seconds, each)
		return seconds, each
	}
	write("", 0)
	h.startAndWait()
	h.startFleet(false)
	h.order(fleetOrder{Sites: h.peers, Wait: lab.HangGuard})
	await()
	keys := fmt.Sprintf("routes = ['%v', '10.3.0.0/24']\nprofile = 'metered'\nwindow = '50ms'", h.Site.Net4)
	if seconds, each := change("new routes and batching from the hub", "60 s, 1.3 kB each", keys, 0); seconds > 60 || each > 1.3 {
		h.T.Error("the change of settings misses its target")
	}
	const moved = 100
	h.Site.Router.IP(fmt.Sprintf("addr add %v/24 dev wan0", lab.AddressAfter(h.Site.WAN4, moved)))
	change("a new address of the hub, with the handshake", "", keys, moved)
}
