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
	fleetOnly  = flag.String("fleet.only", "", "bench-fleet: the only part to run: configured, connected, settings or nat")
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
		if *fleetOnly == "" || *fleetOnly == part {
			t.Run(part, f)
		}
	}
	for _, build := range []struct{ name, program string }{{"measured", ""}, {"previous", *benchPrevious}} {
		if build.name == "previous" && build.program == "" {
			continue
		}
		table.build = build.name
		for _, peers := range []int{*fleetPeers / 10, *fleetPeers} {
			run("configured", func(t *testing.T) { benchConfigured(newFleetHub(t, build.program, 0, peers, 0), table) })
		}
		n := *fleetSites
		run("connected", func(t *testing.T) {
			benchConnected(newFleetHub(t, build.program, manifestMemory, 3*n/2, 3*n/2), n, table)
		})
		if build.program == "" {
			run("settings", func(t *testing.T) { benchSettings(newFleetHub(t, "", manifestMemory, n, n), table) })
		}
		run("nat", func(t *testing.T) {
			h := newFleetHub(t, build.program, manifestMemory, n, n)
			h.startAndWait()
			h.startFleet(true)
			h.order(fleetOrder{Sites: n, Talking: true, Wait: hangGuard})
			time.Sleep(readingInterval)
			benchRestart(h, "a crash, behind one NAT address", syscall.SIGKILL, true, table)
		})
	}
	fmt.Printf("\n%v\n", table)
	if !t.Failed() {
		publishTable(t, &table.Table, *fleetPage, "fleet")
	}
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
	load := func(talking bool, warmUp, length time.Duration) (percent float64, perMessage time.Duration) {
		h.order(fleetOrder{Talking: talking})
		time.Sleep(warmUp)
		first, cpu := h.order(fleetOrder{Talking: talking}), h.processor()
		time.Sleep(length)
		cpu = h.processor() - cpu
		messages := h.order(fleetOrder{Talking: talking}).Acknowledged - first.Acknowledged
		return 100 * cpu.Seconds() / length.Seconds(), cpu / time.Duration(max(messages, 1))
	}
	h.startAndWait()
	resident, heap := h.memory(), h.heap()
	h.startFleet(false)
	if r := h.order(fleetOrder{Sites: n, Wait: hangGuard}); r.Up != n {
		h.t.Errorf("only %d of %d sites are up", r.Up, n)
	}
	percent, perMessage := load(true, 2*readingInterval, 3*readingInterval)
	table.add("resident memory / Go heap per site", "0.6 / 0.6 MB", "%.2f / %.2f MB", float64(h.memory()-resident)/1e6/float64(n), (h.heap()-heap)/1e6/float64(n))
	table.add(sites+", talking: CPU time", "", "%.0f %% of a core, %d µs per message", percent, perMessage.Microseconds())
	var metrics string
	seconds := medianSeconds(func() { metrics = h.get(":9474/metrics") })
	table.add(sites+": /metrics in summary mode", "0.5 MB, 0.1 s", "%.2f MB, %.2f s", float64(len(metrics))/1e6, seconds)
	table.add(sites+": status", "", "%.2f s", medianSeconds(func() { h.command("status") }))
	percent, _ = load(false, time.Minute, 2*time.Minute) // The Go runtime collects garbage every two minutes.
	table.add(sites+", idle: CPU time", "1.5 % of a core", "%.1f %% of a core", percent)

	benchRestart(h, "a crash, silent", syscall.SIGKILL, false, table)
	benchRestart(h, "a crash", syscall.SIGKILL, true, table)
	before := benchRestart(h, "SIGTERM", syscall.SIGTERM, true, table)

	full := time.Now()
	h.order(fleetOrder{Sites: h.peers, Talking: true})
	time.Sleep(2 * readingInterval)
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

// benchRestart measures from the end of the hub's process until the last site has connected again.
func benchRestart(h *fleetHub, cause string, sig syscall.Signal, talking bool, table *fleetTable) fleetReport {
	before := h.order(fleetOrder{Talking: talking})
	bytes := h.wanBytes()
	h.end(sig)
	ended := time.Now()
	h.startAndWait()
	r := h.order(fleetOrder{Talking: talking, Since: ended, Wait: hangGuard})
	result := fmt.Sprintf("%.1f s, %.1f kB each", r.Last.Sub(ended).Seconds(), (h.wanBytes()-bytes)/1e3/float64(before.Up))
	if r.Up < before.Up || r.Broken > 0 {
		result += fmt.Sprintf("; %d sites are missing, %d connections broke", before.Up-r.Up, r.Broken)
	}
	table.add("all sites back after "+cause, "20 s, 20 kB each", "%s", result)
	return r
}
