//go:build linux

package bench

import (
	"fmt"
	"syscall"
	"time"

	"sheaf/e2e/internal/lab"
)

// This file has the scenarios of make bench-fleet in which the hub stops or is full.

const (
	// slowestReturn is the number of sites per minute below which a scenario gives up.
	slowestReturn = 500
	// recoveryWindow is the time after a pause in which PUBACKs are counted.
	recoveryWindow = 30 * time.Second
	// relapseWindow is how long a fleet that has recovered is watched for further outages.
	relapseWindow = 20 * time.Second
	// Sites that share the hub's cores take more than half of the CPU time while they return from a pause.
	// These percentages of them may then lose the hub again, and fall back to TLS.
	sharedRelapsePercent, sharedFallbackPercent = 20, 5
)

// awaitReturn repeats an order until all sites and devices are connected. It ends the fleet's
// measurements if they are not, and records that in the given row.
func (b *fleetBench) awaitReturn(row string, o fleetOrder) (r fleetReport) {
	o.Wait = time.Minute
	for range 2 + b.size/slowestReturn {
		r = b.order(o)
		if r.Ready == b.size {
			return r
		}
		b.T.Logf("%s: %v", row, r)
	}
	b.record(row, "", "%d sites did not return", b.size-r.Ready)
	b.T.FailNow()
	return r
}

// limitIfShared returns a percentage of the sites if they share the hub's cores, and otherwise 0.
func (b *fleetBench) limitIfShared(percent int) int {
	if b.Cores != "" {
		return 0
	}
	return b.size * percent / 100
}

// recordRelapses watches a fleet that has recovered from a fault, and records the sites that lost the hub more than once.
func (b *fleetBench) recordRelapses(fault string, began time.Time, limit int) fleetReport {
	time.Sleep(relapseWindow)
	r := b.order(fleetOrder{Talking: true, Fault: began})
	b.check(r.LostAgain <= limit, fault+", sites lost a second time", fmt.Sprint(limit), "%d of %d", r.LostAgain, r.Lost)
	return r
}

// pauseScenario stops the hub's process for a while, as the migration of a virtual machine does.
func pauseScenario(length time.Duration) fleetScenario {
	return fleetScenario{fmt.Sprintf("pause%.0f", length.Seconds()), func(b *fleetBench) { b.measurePause(length) }}
}

func (b *fleetBench) measurePause(length time.Duration) {
	fault := fmt.Sprintf("pause of %.0f s", length.Seconds())
	b.warmUp(b.load.Interval / 2)
	b.liftCPULimit()
	began := time.Now()
	b.lab.OrFatal(b.Cmd.Process.Signal(syscall.SIGSTOP))
	time.Sleep(time.Second) // The PUBACKs in flight arrive.
	before := b.order(fleetOrder{Talking: true})
	lab.SleepUntil(began.Add(length))
	b.lab.OrFatal(b.Cmd.Process.Signal(syscall.SIGCONT))
	resumed := time.Now()
	b.limitCPU()

	if length <= recoveryWindow { // After a longer pause, the devices may have to connect again.
		lab.SleepUntil(resumed.Add(recoveryWindow))
		after := b.order(fleetOrder{Talking: true})
		got, due := after.readings()-before.readings(), b.load.readings(b.size, length+recoveryWindow)
		b.check(got >= due*9/10, fmt.Sprintf("%s, PUBACKs in the next %.0f s", fault, recoveryWindow.Seconds()), fmt.Sprint(due*9/10), "%d of about %d", got, due)
	}
	// A device may not know yet that its connection has ended, so each must get a PUBACK.
	back := b.awaitReturn(fault+", all back after", fleetOrder{Talking: true, AcknowledgedSince: resumed})
	b.record(fault+", all back after", "", "%.1f s", max(back.lastConnection().Sub(resumed), 0).Seconds())
	r := b.recordRelapses(fault, began, b.limitIfShared(sharedRelapsePercent))
	fallbacks := b.limitIfShared(sharedFallbackPercent)
	b.check(r.FellBack <= fallbacks, fault+", sites that fell back to TLS", fmt.Sprint(fallbacks), "%d", r.FellBack)
	b.wantNoneLost(r)
}

// measureCrash kills the hub while the devices publish.
func (b *fleetBench) measureCrash() {
	b.warmUp(b.load.Interval / 2)
	began := time.Now()
	b.measureRestart("crash", syscall.SIGKILL, true)
	r := b.recordRelapses("crash", began, 0)
	b.record("crash, resident memory afterwards", "", "%.0f MB", float64(b.Memory())/1e6)
	time.Sleep(time.Second) // The consumer catches up.
	lost := b.consumer.missing(r.Acknowledged)
	b.check(lost == 0, "crash, acknowledged readings lost", "0", "%d of %d", lost, r.readings())
}

// measureRestarts ends the hub in the other ways.
func (b *fleetBench) measureRestarts() {
	b.wantNoneLost(b.measureRestart("crash while idle", syscall.SIGKILL, false))
	b.wantNoneLost(b.measureRestart("SIGTERM", syscall.SIGTERM, true))
}

// measureRestart measures from the end of the hub's process until the last site and device have connected again.
func (b *fleetBench) measureRestart(fault string, sig syscall.Signal, talking bool) fleetReport {
	before := b.order(fleetOrder{Talking: talking})
	bytes := b.wanBytes()
	b.liftCPULimit()
	b.Stop(sig)
	ended := time.Now()
	b.startAndWait()
	b.limitCPU()
	row := fault + ", all back after"
	r := b.awaitReturn(row, fleetOrder{Talking: talking, Since: ended})
	result := fmt.Sprintf("%.1f s, %.1f kB each", r.lastConnection().Sub(ended).Seconds(), (b.wanBytes()-bytes)/1e3/float64(b.size))
	broken := r.Broken - before.Broken
	if b.load.Metered { // Each split connection ends with the hub's process.
		broken -= int64(b.size * b.load.Devices)
	}
	if broken > 0 {
		result += fmt.Sprintf("; %d connections broke needlessly", broken)
	}
	target := ""
	if b.size == *fleetSites {
		target = "20 s, 20 kB each"
	}
	b.record(row, target, "%s", result)
	return r
}

// measureCarryOver restarts the hub as its service does, which must break no connection.
func (b *fleetBench) measureCarryOver() {
	before := b.order(fleetOrder{Talking: !b.load.IsCrowd})
	resident := b.Memory()

	began := time.Now()
	b.Interrupt()
	ended := time.Now()
	oldPeak := b.Cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10
	b.startAndWait()

	// Only a PUBACK shows that a connection has survived. The sites' own return is that of their tunnels.
	const row = "restart, all tunnels back after"
	r := b.awaitReturn(row, fleetOrder{Talking: true, Since: ended, AcknowledgedSince: ended})
	b.record("restart, the old process ends after", "", "%.1f s", ended.Sub(began).Seconds())
	b.record(row, "", "%.1f s", r.Last.Sub(began).Seconds())
	b.check(r.Broken == before.Broken, "restart, connections broken", "0", "%d", r.Broken-before.Broken)
	b.record("restart, resident memory before / highest in the old process / in the new", "", "%.0f / %.0f / %.0f MB",
		float64(resident)/1e6, float64(oldPeak)/1e6, float64(b.peakMemory())/1e6)
	if b.consumer != nil {
		b.wantNoneLost(r)
	}
}

// measureFull starts all sites that the hub knows, which is more than it has memory for. No scenario can follow it.
func (b *fleetBench) measureFull() {
	before := b.order(fleetOrder{Talking: true})
	began := time.Now()
	b.order(fleetOrder{Sites: b.peers, Talking: true})
	time.Sleep(2 * b.load.Interval)
	all, newcomers := b.order(fleetOrder{Talking: true, Fault: began}), b.order(fleetOrder{Talking: true, Since: began})
	b.record(fmt.Sprintf("%d offered, sites admitted", b.peers), "1200", "%d, in %.0f MB", all.Up, float64(b.Memory())/1e6)
	disturbed := max(all.Disturbed, int(all.Epochs-newcomers.Epochs-before.Epochs))
	b.check(disturbed == 0, fmt.Sprintf("%d offered, connected sites disturbed", b.peers), "0", "%d", disturbed)
}
