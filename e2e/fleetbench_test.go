package e2e

import (
	"flag"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"sheaf/internal/testbed/results"
)

var (
	fleetSites = flag.Int("fleet.sites", 0, "bench-fleet: the number of connected sites")
	fleetPeers = flag.Int("fleet.peers", 10_000, "bench-fleet: the largest number of configured peers")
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
	for _, build := range []struct{ name, program string }{{"measured", ""}, {"previous", *benchPrevious}} {
		if build.name == "previous" && build.program == "" {
			continue
		}
		table.build = build.name
		for _, peers := range []int{*fleetPeers / 10, *fleetPeers} {
			t.Run("configured", func(t *testing.T) { benchConfigured(newFleetHub(t, build.program, 0, peers, 0), table) })
		}
		n := *fleetSites
		t.Run("connected", func(t *testing.T) {
			benchConnected(newFleetHub(t, build.program, manifestMemory, 3*n/2, 3*n/2), n, table)
		})
		t.Run("nat", func(t *testing.T) {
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
