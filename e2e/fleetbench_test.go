package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/internal/testbed/results"
)

var (
	fleetSites = flag.Int("fleet.sites", 0, "bench-fleet: the number of connected sites")
	fleetPeers = flag.Int("fleet.peers", 10_000, "bench-fleet: the largest number of configured peers")
	fleetOnly  = flag.String("fleet.only", ".*", "bench-fleet: a regular expression for the parts to run: configured, connected, settings, nat or large")
	fleetLarge = flag.Int("fleet.large", 10_000, "bench-fleet: the number of sites with one device")
	fleetIdle  = flag.Duration("fleet.idle", 2*time.Minute, "bench-fleet: how long idle sites are measured; the Go runtime collects garbage every two minutes")
	fleetPage  = flag.String("fleet.page", "", "bench-fleet: a Markdown page whose data file and tables are updated")
)

// manifestMemory is the limit that a gateway derives from the 1 GiB of its unit or manifest.
const manifestMemory = 1 << 30 / 10 * 9

// A fleetTable has a row for each measurement, and a column for each mode or earlier release.
type fleetTable struct {
	results.Table
	t     *testing.T
	build string // build names the column that is being measured.
}

func (f *fleetTable) add(name, target, format string, args ...any) {
	f.Set(name, "target", target)
	f.Set(name, f.build, fmt.Sprintf(format, args...))
	f.t.Logf("%s: %s", name, f.Get(name, f.build))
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

// TestBenchFleet is make bench-fleet. With -previous, it measures that release too.
func TestBenchFleet(t *testing.T) {
	if *fleetSites == 0 {
		t.Skip("a benchmark: run it with make bench-fleet")
	}
	require(t)
	sheaf(t)
	table := &fleetTable{t: t}
	run := func(part string, f func(*testing.T)) {
		if chosen(*fleetOnly, part) {
			t.Run(part, f)
		}
	}
	for _, build := range []struct{ name, program string }{{"packet mode", ""}, {"previous", *benchPrevious}} {
		if build.name == "previous" && build.program == "" {
			continue
		}
		table.build = build.name
		for _, peers := range []int{*fleetPeers / 10, *fleetPeers} {
			run("configured", func(t *testing.T) { benchConfigured(newFleetHub(t, build.program, 0, peers, 0), table) })
		}
		n := *fleetSites
		run("connected", func(t *testing.T) {
			benchConnected(newFleetHub(t, build.program, manifestMemory, offered(n), offered(n)), n, table)
		})
		if build.program == "" {
			run("settings", func(t *testing.T) { benchSettings(newFleetHub(t, "", manifestMemory, n, n), table) })
		}
		run("nat", func(t *testing.T) {
			h := newFleetHub(t, build.program, manifestMemory, n, n)
			h.startAndWait()
			h.startFleet(true)
			h.order(fleetOrder{Sites: n, Talking: true, Wait: hangGuard})
			time.Sleep(busySites.Interval)
			benchRestart(h, "all sites back after a crash, behind one NAT address", syscall.SIGKILL, true, table)
		})
	}
	table.build = "split mode"
	run("connected", func(t *testing.T) {
		n, load := *fleetSites, busySites
		load.Split = true
		benchConnected(newFleetHub(t, "", manifestMemory, offered(n), offered(n)).setLoad(load), n, table)
	})
	run("large", func(t *testing.T) {
		h := newFleetHub(t, "", 5*manifestMemory, *fleetLarge, *fleetLarge)
		benchLarge(h.setLoad(fleetLoad{Split: true, Devices: 1, Interval: time.Minute}), table)
	})
	fmt.Printf("\n%v\n", table)
	if !t.Failed() {
		publishTable(t, &table.Table, *fleetPage, "fleet")
	}
}

// offered returns how many sites try to connect to a hub that was measured with n.
func offered(n int) int { return 5 * n / 2 }

// benchLarge measures a hub with a tenth of its sites, with all of them, and after a crash.
func benchLarge(h *fleetHub, table *fleetTable) {
	h.startAndWait()
	h.startFleet(false)
	var costs []time.Duration
	for _, n := range []int{h.peers / 10, h.peers} {
		name := fmt.Sprintf("%d sites of one device: ", n)
		h.connect(n, true)
		percent, perMessage := h.measureCPU(true, h.load.Interval/2, 2*h.load.Interval) // This includes a garbage collection.
		costs = append(costs, perMessage)
		table.add(name+"CPU time", "", "%.1f %% of a core, %d µs per message", percent, perMessage.Microseconds())
		table.add(name+"resident memory", "", "%.0f MB", float64(h.memory())/1e6)
	}
	name := fmt.Sprintf("%d sites of one device: ", h.peers)
	table.add(name+"CPU time per message, relative to a tenth of them", "1.3", "%.2f", costs[1].Seconds()/costs[0].Seconds())
	table.add(name+"connections broken before the crash", "0", "%d", h.order(fleetOrder{Talking: true}).Broken)
	back := benchRestart(h, name+"all back after a crash", syscall.SIGKILL, true, table)
	table.add(name+"resident memory after the crash", "5 GiB", "%.0f MB", float64(h.memory())/1e6)
	table.add(name+"acknowledged readings lost", "0", "%d of %d", h.consumer.missing(back.Acknowledged), back.readings())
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
	memory := float64(h.memory())
	table.add(name+"start, add one, status", target("3 s, 0.5 s, 1 s"), "%.2f s, %.2f s, %s", start, secondsFor(h.addPeer), command("status"))
	table.add(name+"peer list, the page", "", "%s, %.2f s", command("peer", "list", "--sort", "seen"),
		secondsFor(func() { h.get(":9477/status?sort=state&limit=10") }))
	table.add(name+"resident memory", "", "%.0f MB", memory/1e6)
}

// benchConnected measures a hub with n sites, and then offers it all of its peers.
func benchConnected(h *fleetHub, n int, table *fleetTable) {
	sites := fmt.Sprintf("%d sites", n)
	h.startAndWait()
	resident, heap := h.memory(), h.heap()
	h.startFleet(false)
	table.add(sites+": connections broken at the start", "0", "%d", h.connect(n, false).Broken)
	percent, perMessage := h.measureCPU(true, 2*busySites.Interval, 3*busySites.Interval)
	table.add("resident memory / Go heap per site", "0.6 / 0.6 MB", "%.2f / %.2f MB", float64(h.memory()-resident)/1e6/float64(n), (h.heap()-heap)/1e6/float64(n))
	table.add(sites+", talking: CPU time", "", "%.0f %% of a core, %d µs per message", percent, perMessage.Microseconds())
	var metrics string
	seconds := medianSeconds(func() { metrics = h.get(":9474/metrics") })
	table.add(sites+": /metrics in summary mode", "0.5 MB, 0.1 s", "%.2f MB, %.2f s", float64(len(metrics))/1e6, seconds)
	table.add(sites+": status", "", "%.2f s", medianSeconds(func() { h.command("status") }))
	percent, _ = h.measureCPU(false, *fleetIdle/2, *fleetIdle)
	table.add(sites+", idle: CPU time", "1.5 % of a core", "%.1f %% of a core", percent)

	benchRestart(h, "all sites back after a crash, silent", syscall.SIGKILL, false, table)
	benchRestart(h, "all sites back after a crash", syscall.SIGKILL, true, table)
	before := benchRestart(h, "all sites back after SIGTERM", syscall.SIGTERM, true, table)

	full := time.Now()
	h.order(fleetOrder{Sites: h.peers, Talking: true})
	time.Sleep(2 * busySites.Interval)
	all, later := h.order(fleetOrder{Talking: true}), h.order(fleetOrder{Talking: true, Since: full})
	table.add(fmt.Sprintf("sites admitted in 1 GiB, of %d", h.peers), "1200", "%d, in %.0f MB", all.Up, float64(h.memory())/1e6)
	table.add("connected sites that the others disturbed", "0", "%d", max(before.Up-(all.Up-later.Up), int(all.Epochs-later.Epochs-before.Epochs)))
}

// benchSettings measures from a reload of the hub until all its sites have reported that they use new
// settings. The sites are silent, so that all bytes on the link count.
func benchSettings(h *fleetHub, table *fleetTable) {
	base, err := os.ReadFile(h.config)
	h.lab.orFatal(err)
	h.managed = true
	write := func(keys string, address int) {
		h.lab.orFatal(os.WriteFile(h.config, fmt.Appendf(slices.Clone(base), "[sites]\n%s\n[[sites.hub]]\nname = 'hub'\nendpoint = '%v:4747'\nfingerprint = %q\n",
			keys, addressAfter(h.site.wan4, address), h.fingerprint), 0o600))
	}
	await := func() {
		eventually(h.t, 2*hangGuard, func() string {
			time.Sleep(time.Second)
			var list engine.PeerList
			out, _ := h.command("peer", "list", "--json", "--top", "1")
			err := json.Unmarshal([]byte(out), &list)
			return missingUnless(list.Settings[status.SettingsCurrent] == h.peers, fmt.Sprint(list.Settings, err))
		})
	}
	change := func(name, target, keys string, address int) (seconds, each float64) {
		time.Sleep(15 * time.Second) // Sites that fell back to TCP return to QUIC, and the link falls quiet.
		write(keys, address)
		before := h.wanBytes()
		seconds = secondsFor(func() {
			if out, err := h.command("reload"); err != nil {
				h.t.Fatalf("%v: %s", err, out)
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
	h.order(fleetOrder{Sites: h.peers, Wait: hangGuard})
	await()
	keys := fmt.Sprintf("routes = ['%v', '10.3.0.0/24']\nprofile = 'metered'\nwindow = '50ms'", h.site.net4)
	if seconds, each := change("new routes and batching from the hub", "60 s, 1 kB each", keys, 0); seconds > 60 || each >= 1 {
		h.t.Error("the change of settings misses its target")
	}
	const moved = 100
	h.site.gw.ip(fmt.Sprintf("addr add %v/24 dev wan0", addressAfter(h.site.wan4, moved)))
	change("a new address of the hub, with the handshake", "", keys, moved)
}

// slowestReturn is the number of sites per minute below which benchRestart gives up.
const slowestReturn = 1000

// benchRestart measures from the end of the hub's process until the last site and device have connected again.
func benchRestart(h *fleetHub, name string, sig syscall.Signal, talking bool, table *fleetTable) fleetReport {
	before := h.order(fleetOrder{Talking: talking})
	bytes := h.wanBytes()
	h.end(sig)
	ended := time.Now()
	h.startAndWait()
	var r fleetReport
	for minutes := 0; r.Ready < before.Ready && minutes <= before.Up/slowestReturn; minutes++ {
		r = h.order(fleetOrder{Talking: talking, Since: ended, Wait: time.Minute})
		h.t.Logf("after %v: %v", time.Since(ended).Round(time.Second), r)
	}
	last := slices.MaxFunc([]time.Time{r.Last, r.LastDevice}, time.Time.Compare)
	result := fmt.Sprintf("%.1f s, %.1f kB each", last.Sub(ended).Seconds(), (h.wanBytes()-bytes)/1e3/float64(before.Up))
	broken := r.Broken - before.Broken
	if h.load.Split { // Each connection ends with the hub's process.
		broken -= int64(before.Ready * h.load.Devices)
	}
	if broken > 0 {
		result += fmt.Sprintf("; %d connections broke needlessly", broken)
	}
	if r.Ready < before.Ready {
		h.t.Errorf("%s: %d sites are missing", name, before.Ready-r.Ready)
	}
	target := "20 s, 20 kB each"
	if before.Up > *fleetSites {
		target = ""
	}
	table.add(name, target, "%s", result)
	h.wantNoneLost(r)
	return r
}
