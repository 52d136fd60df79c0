//go:build linux

package bench

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

// These are the flags of TestBenchSites.
var (
	sitesNames    = flag.String("sites.names", "", "a regular expression that selects sites by their whole name")
	sitesWays     = flag.String("sites.ways", ".*", "a regular expression that selects among routed, "+strings.Join(siteWayNames[:], ", "))
	sitesProfile  = flag.String("sites.profile", "metered", "the profile of the gateways")
	sitesWarmup   = flag.Duration("sites.warmup", sites.Warmup, "the time in which the devices connect; idle sites take at least "+sites.IdleWarmup.String())
	sitesDuration = flag.Duration("sites.duration", sites.Counted, "the counted time, in whole minutes")
	sitesCaptures = flag.String("sites.captures", "", "a folder that receives captures of the link, without a tunnel and in split mode")
	sitesPage     = flag.String("sites.page", "", "a Markdown page whose data file and tables are updated")
)

// replayTolerance is the share by which replay may differ from a live run in split mode. It applies
// without the transport's keepalives. Replay sends those at a fixed interval, because it cannot know
// the site's NAT, while a live gateway tests the NAT in its first minutes and then sends fewer.
const replayTolerance = 0.15

// estimateTolerance is the share by which a gateway's bytes without sheaf may differ from the plain run.
const estimateTolerance = 0.15

// With long windows, the site's correction for the warm-up can reach the hub in the counted minutes. That
// estimate has been up to 18 % too high, so it has a wider tolerance.
const lateEstimate, lateEstimateTolerance = "without sheaf at the hub in split-10s", 0.2

// TestBenchSites is the live half of make bench-sites. It fails if a message is lost, repeated or reordered, if split
// mode misses a target, if replay does not predict it, or if a gateway misjudges the bytes without sheaf.
func TestBenchSites(t *testing.T) {
	if *sitesNames == "" {
		t.Skip("a benchmark: see the bench targets in make help")
	}
	lab.Require(t)
	var rows, conditionRows []*siteRow
	var all []labMeasurement
	for _, load := range sites.Loads {
		if matchesWhole(t, *sitesNames, load.Name) {
			row := &siteRow{load: load}
			rows, all = append(rows, row), append(all, row.measurements(t, sites.Condition{}, siteStored)...)
		}
	}
	for _, c := range sites.Cases {
		if c.Live && matchesWhole(t, *sitesNames, c.Name()) {
			row := rowOfCase(c)
			conditionRows, all = append(conditionRows, row), append(all, row.measurements(t, c.Condition, siteSplit)...)
		}
	}
	cloudRows := newCloudRows()
	for _, row := range cloudRows {
		all = append(all, row.measurements(t)...)
	}
	adoptRows := newAdoptRows()
	for _, row := range adoptRows {
		all = append(all, row.measurements(t)...)
	}
	if len(all) == 0 || *sitesWarmup < 10*time.Second || *sitesDuration < time.Minute || *sitesDuration%time.Minute != 0 {
		t.Fatal("the flags must select a site and a way, a warm-up of at least 10 s, and a duration in whole minutes")
	}
	measureConcurrently(t, all)
	for _, row := range slices.Concat(rows, conditionRows) {
		t.Logf("%s: split mode, {MB, of which keepalives, shown without sheaf}: live %.1f, replay %.1f, replay without the warm-up %.1f",
			row.load.Name, row.live[siteSplit:siteStored], row.predicted, row.untrained)
		for what, share := range row.estimates {
			t.Logf("%s: %s: %+.1f %%", row.load.Name, what, 100*share)
		}
		for _, miss := range row.misses() {
			t.Errorf("the site %s misses a target: %s", row.load.Name, miss)
		}
	}
	for _, row := range adoptRows {
		if share := row.surcharge(); share > certificateTolerance {
			t.Errorf("%s: client certificates add %.1f %%", row.load.Name, 100*share)
		}
	}
	table := siteTable(rows)
	fmt.Printf("MB a month, measured on %s for %.0f s after a warm-up of %.0f s, or at least %.0f s at idle sites.\n\n%v\n",
		results.Machine(), sitesDuration.Seconds(), sitesWarmup.Seconds(), sites.IdleWarmup.Seconds(), table)
	publishTable(t, table, *sitesPage, "sites")
	table = liveTable(conditionRows)
	fmt.Printf("The same under a carrier's conditions, without outages and power cuts.\n\n%v\n", table)
	publishTable(t, table, *sitesPage, "conditions")
	table = cloudTable(cloudRows)
	fmt.Printf("Devices with TLS and their own certificates, and a mock of a managed broker.\n\n%v\n", table)
	publishTable(t, table, *sitesPage, "cloud")
	table = adoptTable(adoptRows)
	fmt.Printf("Unchanged devices with TLS, and their own broker on the hub.\n\n%v\n", table)
	publishTable(t, table, *sitesPage, "adopt")
}

// A siteRow holds the results of one site, in MB a month. Zero means not measured.
type siteRow struct {
	load sites.Load
	live [len(siteWayNames)]linkVolume
	// predicted is replay's figure for each setting of split mode. untrained is the same without
	// the warm-up in the capture.
	predicted, untrained [2]linkVolume
}

// rowOfCase returns the row for a load under a condition.
func rowOfCase(c sites.Case) *siteRow {
	row := &siteRow{load: c.Load}
	row.load.Name, row.load.Title = c.Name(), c.Title()
	row.load.Targets[0] = cmp.Or(c.Limit, math.Inf(1)) // The simulation compares a whole day with plain.
	return row
}

// measurements returns the runs of the selected ways, up to the last one.
func (r *siteRow) measurements(t *testing.T, condition sites.Condition, last siteWay) (all []labMeasurement) {
	for way, name := range siteWayNames[:last+1] {
		if matchesWhole(t, *sitesWays, name) {
			run := &siteRun{load: r.load, condition: condition, way: siteWay(way), warmup: r.load.Warmup(*sitesWarmup), duration: *sitesDuration}
			all = append(all, labMeasurement{r.load.Name + "/" + name, run.prepare, run.start, func(t *testing.T) { run.measure(t, r) }})
		}
	}
	return all
}

// deviation returns the shares by which replay exceeds the live figure of a setting of split mode,
// in total and without keepalives.
func (r *siteRow) deviation(setting int) (total, rest float64, ok bool) {
	live, predicted := r.live[int(siteSplit)+setting], r.predicted[setting]
	return predicted.total/live.total - 1, (predicted.total-predicted.keepalives)/(live.total-live.keepalives) - 1, live.total > 0 && predicted.total > 0
}

// brokerHandshakeExtra is what mosquitto's TLS handshake takes beyond a gateway's, in bytes: two session
// tickets in a packet each, and the certificate of the authority.
const brokerHandshakeExtra = 2*(52+271) + 345

// plainFor returns what a way's hosts would send without sheaf. In packet mode, the gateways count the
// real packets of a handshake with the hub. They cannot know that the broker's would have been longer.
func (r *siteRow) plainFor(way siteWay) float64 {
	plain := r.live[sitePlain].total
	if way == sitePacket && r.load.TLS && r.load.Wakes {
		handshakes := float64(r.load.Devices) * float64(30*24*time.Hour/r.load.Interval)
		plain -= handshakes * brokerHandshakeExtra / 1e6
	}
	return plain
}

// estimates yields the share by which each gateway's bytes without sheaf exceed the plain run.
func (r *siteRow) estimates(yield func(what string, share float64) bool) {
	for _, way := range []siteWay{sitePacket, siteSplit, siteSplitWindows} {
		live, plain := r.live[way], r.plainFor(way)
		if plain <= 0 || live.total == 0 {
			continue
		}
		for i, end := range []string{"site", "hub"} {
			if !yield(fmt.Sprintf("without sheaf at the %s in %s", end, siteWayNames[way]), live.shown[i]/plain-1) {
				return
			}
		}
	}
}

// misses describes the targets that were missed.
func (r *siteRow) misses() (missed []string) {
	for i, live := range r.live[siteSplit:siteStored] {
		way := siteWayNames[int(siteSplit)+i]
		if live.total > r.load.Targets[i] {
			missed = append(missed, fmt.Sprintf("%s costs %.1f MB a month, and the target is %.0f", way, live.total, r.load.Targets[i]))
		}
		if _, share, ok := r.deviation(i); ok && math.Abs(share) > replayTolerance {
			missed = append(missed, fmt.Sprintf("replay differs from %s by %+.1f %%", way, 100*share))
		}
	}
	for what, share := range r.estimates {
		isLate := what == lateEstimate && share > 0 && share <= lateEstimateTolerance
		if math.Abs(share) > estimateTolerance && !isLate {
			missed = append(missed, fmt.Sprintf("%s differs from the plain run by %+.1f %%", what, 100*share))
		}
	}
	return missed
}

// siteColumns are the headings of the ways, in the order of siteWayNames.
var siteColumns = [len(siteWayNames)]string{"plain", "mosquitto bridge", "packet mode", "split mode", "split with 10 s windows", "store and forward"}

// liveTable returns the measured figures of each site.
func liveTable(rows []*siteRow) *results.Table {
	table := &results.Table{}
	for _, r := range rows {
		for way, v := range r.live {
			if v.total > 0 {
				table.Set(r.load.Title, siteColumns[way], results.Figure(v.total))
			}
		}
	}
	return table
}

// siteTable adds the limits and replay's errors to the measured figures.
func siteTable(rows []*siteRow) *results.Table {
	table := liveTable(rows)
	for _, r := range rows {
		for i, column := range siteColumns[siteSplit:siteStored] {
			table.Set(r.load.Title, "limit for "+column, fmt.Sprintf("%.0f", r.load.Targets[i]))
			if share, _, ok := r.deviation(i); ok {
				table.Set(r.load.Title, "replay's error in % for "+column, fmt.Sprint(int(math.Round(100*share))))
			}
		}
	}
	return table
}

func TestSiteRowNamesMisses(t *testing.T) {
	type settings = [2]linkVolume
	atTarget := settings{{total: 200}, {total: 100}}
	for _, c := range []struct {
		live, predicted settings
		want            []string
	}{
		{live: atTarget, predicted: settings{{total: 229.9}, {total: 85.1}}},
		{live: settings{{total: 200, keepalives: 100}, {total: 100}}, predicted: settings{{total: 100}, {total: 200, keepalives: 100}}},
		{predicted: atTarget},
		{live: settings{{total: 200.1, keepalives: 1}, {total: 100}}, want: []string{"split costs 200.1 MB a month, and the target is 200"}},
		{live: atTarget, predicted: settings{{total: 231}, {total: 84}}, want: []string{"replay differs from split by +15.5 %", "replay differs from split-10s by -16.0 %"}},
	} {
		row := siteRow{load: sites.Load{Targets: [2]float64{200, 100}}, predicted: c.predicted}
		copy(row.live[siteSplit:], c.live[:])
		if got := row.misses(); !slices.Equal(got, c.want) {
			t.Errorf("%+v: the misses are %q", c, got)
		}
	}
}

func TestSiteRowChecksTheEstimates(t *testing.T) {
	row := siteRow{load: sites.Load{Targets: [2]float64{1, 1}}}
	row.live[sitePlain].total = 100
	row.live[sitePacket] = linkVolume{total: 1, shown: [2]float64{114.9, 115.1}}
	row.live[siteSplitWindows] = linkVolume{total: 1, shown: [2]float64{84.9, 85.1}}
	want := []string{
		"without sheaf at the hub in packet differs from the plain run by +15.1 %",
		"without sheaf at the site in split-10s differs from the plain run by -15.1 %",
	}
	if got := row.misses(); !slices.Equal(got, want) {
		t.Errorf("the misses are %q", got)
	}
	for atHub, misses := range map[float64]int{119.9: 1, 120.1: 2, 84.9: 2} {
		row.live[siteSplitWindows].shown = [2]float64{100, atHub}
		if got := row.misses(); len(got) != misses {
			t.Errorf("with %v at the hub, the misses are %q", atHub, got)
		}
	}
}
