package e2e

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/results"
)

// These are the flags of TestBenchSites.
var (
	sitesNames    = flag.String("sites.names", "", "a regular expression that selects sites by their whole name")
	sitesWays     = flag.String("sites.ways", ".*", "a regular expression that selects among "+strings.Join(siteWayNames[:], ", "))
	sitesProfile  = flag.String("sites.profile", "metered", "the profile of the gateways")
	sitesWarmup   = flag.Duration("sites.warmup", 90*time.Second, "the time in which the devices connect")
	sitesDuration = flag.Duration("sites.duration", 3*time.Minute, "the counted time, in whole minutes")
	sitesCaptures = flag.String("sites.captures", "", "a folder that receives captures of the link, without a tunnel and in split mode")
	sitesPage     = flag.String("sites.page", "", "a Markdown page whose data file and tables are updated")
)

// replayTolerance is the share by which replay may differ from a live run in split mode. It applies
// without the transport's keepalives. Replay sends those at a fixed interval, because it cannot know
// the site's NAT, while a live gateway tests the NAT in its first minutes and then sends fewer.
const replayTolerance = 0.15

// TestBenchSites is make bench-sites. It fails if a message is lost, repeated or reordered, if split
// mode misses a target, or if replay does not predict it.
func TestBenchSites(t *testing.T) {
	if *sitesNames == "" {
		t.Skip("takes 6 minutes: run it with make bench-sites")
	}
	require(t)
	var rows []*siteRow
	var all []labMeasurement
	for _, load := range siteLoads {
		if !matchesWhole(t, *sitesNames, load.name) {
			continue
		}
		row := &siteRow{load: load}
		rows = append(rows, row)
		for way, name := range siteWayNames {
			if r := (&siteRun{load: load, way: siteWay(way), warmup: *sitesWarmup, duration: *sitesDuration}); matchesWhole(t, *sitesWays, name) {
				all = append(all, labMeasurement{load.name + "/" + name, r.prepare, r.start, func(t *testing.T) { r.measure(t, row) }})
			}
		}
	}
	if len(all) == 0 || *sitesWarmup < 10*time.Second || *sitesDuration < time.Minute || *sitesDuration%time.Minute != 0 {
		t.Fatal("the flags must select a site and a way, a warm-up of at least 10 s, and a duration in whole minutes")
	}
	measureConcurrently(t, all)
	for _, row := range rows {
		t.Logf("%s: split mode, {MB, of which keepalives}: live %.1f, replay %.1f, replay without the warm-up %.1f",
			row.load.name, row.live[siteSplit:siteStored], row.predicted, row.untrained)
		for _, miss := range row.misses() {
			t.Errorf("%s: %s", row.load.name, miss)
		}
	}
	table := siteTable(rows)
	fmt.Printf("MB a month, measured on %s for %.0f s after a warm-up of %.0f s.\n\n%v\n", results.Machine(), sitesDuration.Seconds(), sitesWarmup.Seconds(), table)
	publishTable(t, table, *sitesPage, "sites")
}

// A siteRow holds the results of one site, in MB a month. Zero means not measured.
type siteRow struct {
	load siteLoad
	live [len(siteWayNames)]linkVolume
	// predicted is replay's figure for each setting of split mode. untrained is the same without
	// the warm-up in the capture.
	predicted, untrained [2]linkVolume
}

// deviation returns the shares by which replay exceeds the live figure of a setting of split mode,
// in total and without keepalives.
func (r *siteRow) deviation(setting int) (total, rest float64, ok bool) {
	live, predicted := r.live[int(siteSplit)+setting], r.predicted[setting]
	return predicted.total/live.total - 1, (predicted.total-predicted.keepalives)/(live.total-live.keepalives) - 1, live.total > 0 && predicted.total > 0
}

// misses describes the targets that were missed.
func (r *siteRow) misses() (missed []string) {
	for i, live := range r.live[siteSplit:siteStored] {
		way := siteWayNames[int(siteSplit)+i]
		if live.total > r.load.targets[i] {
			missed = append(missed, fmt.Sprintf("%s costs %.1f MB a month, and the target is %.0f", way, live.total, r.load.targets[i]))
		}
		if _, share, ok := r.deviation(i); ok && math.Abs(share) > replayTolerance {
			missed = append(missed, fmt.Sprintf("replay differs from %s by %+.1f %%", way, 100*share))
		}
	}
	return missed
}

// siteColumns are the headings of the ways, in the order of siteWayNames.
var siteColumns = [len(siteWayNames)]string{"plain", "mosquitto bridge", "packet mode", "split mode", "split with 10 s windows", "store and forward"}

// siteTable returns a row for each site.
func siteTable(rows []*siteRow) *results.Table {
	table := &results.Table{}
	for _, r := range rows {
		for way, v := range r.live {
			if v.total > 0 {
				table.Set(r.load.title, siteColumns[way], results.Figure(v.total))
			}
		}
		for i, column := range siteColumns[siteSplit:siteStored] {
			table.Set(r.load.title, "limit for "+column, fmt.Sprintf("%.0f", r.load.targets[i]))
			if share, _, ok := r.deviation(i); ok {
				table.Set(r.load.title, "replay's error in % for "+column, fmt.Sprint(int(math.Round(100*share))))
			}
		}
	}
	return table
}

func TestSiteRowNamesMisses(t *testing.T) {
	type settings = [2]linkVolume
	atTarget := settings{{200, 0}, {100, 0}}
	for _, c := range []struct {
		live, predicted settings
		want            []string
	}{
		{live: atTarget, predicted: settings{{229.9, 0}, {85.1, 0}}},
		{live: settings{{200, 100}, {100, 0}}, predicted: settings{{100, 0}, {200, 100}}},
		{predicted: atTarget},
		{live: settings{{200.1, 1}, {100, 0}}, want: []string{"split costs 200.1 MB a month, and the target is 200"}},
		{live: atTarget, predicted: settings{{231, 0}, {84, 0}}, want: []string{"replay differs from split by +15.5 %", "replay differs from split-10s by -16.0 %"}},
	} {
		row := siteRow{load: siteLoad{targets: [2]float64{200, 100}}, predicted: c.predicted}
		copy(row.live[siteSplit:], c.live[:])
		if got := row.misses(); !slices.Equal(got, c.want) {
			t.Errorf("%+v: the misses are %q", c, got)
		}
	}
}
