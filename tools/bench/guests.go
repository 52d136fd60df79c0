package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"sheaf/netstack/link"
)

// These are the targets for the links between a guest and the gateway.
const (
	targetRings  = 1500 // This is the time in ns per frame through the rings, for driver and device together.
	targetStream = 3    // The rings must carry this many times as many frames as a stream.
)

const (
	guestFrame = 160 // This is the size in bytes of a short PUBLISH with its headers.
	guestBatch = 64  // This is the number of frames that a link reads at once.
)

// A Guest holds the nanoseconds and allocations per frame on one kind of link between a guest and the
// gateway. One core does the work of both ends.
type Guest struct {
	Name   string     `json:"name"`
	Frames int        `json:"frames"` // Frames is the number measured in one pass and direction.
	Passes int        `json:"passes"`
	Time   [2]Spread  `json:"ns"` // The directions are up, from the guest, and down.
	Allocs [2]float64 `json:"allocs"`
}

// A guestWay moves guestBatch frames up from a guest to the gateway, or down to the guest.
type guestWay interface {
	carry(dir int) error
	close() error
}

// guestWays lists the kinds of link. Only the first has targets, one of which is relative to the last.
var guestWays = []struct {
	name string
	open func(path string) (guestWay, error)
}{
	{"rings", newRingWay},
	{"vhost-user, rings and eventfds", newVhostWay},
	{"stream", newStreamWay},
}

// measureGuests alternates between the links, so that other load on the machine affects all equally.
func measureGuests(o options) ([]Guest, error) {
	passes := 9
	batches := 500
	if o.short {
		passes = 3
		batches = 100
	}
	if o.passes > 0 {
		passes = o.passes
	}
	dir, err := os.MkdirTemp("", "bench")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	all := make([]Guest, len(guestWays))
	ways := make([]guestWay, len(guestWays))
	times := make([][2][]float64, len(guestWays))
	allocs := make([][2][]float64, len(guestWays))
	for i, w := range guestWays {
		if ways[i], err = w.open(filepath.Join(dir, fmt.Sprint(i))); err != nil {
			return nil, fmt.Errorf("%s: %w", w.name, err)
		}
		defer ways[i].close()
		all[i] = Guest{Name: w.name, Frames: batches * guestBatch, Passes: passes}
	}
	for pass := range passes + 1 { // The first pass is a warm-up.
		for i := range all {
			for d := range 2 {
				r, err := benchmarkRuns(batches, func() error { return ways[i].carry(d) })
				if err != nil {
					return nil, fmt.Errorf("%s: %w", all[i].Name, err)
				}
				if frames := float64(r.N * guestBatch); pass > 0 {
					times[i][d] = append(times[i][d], float64(r.T)/frames)
					allocs[i][d] = append(allocs[i][d], float64(r.MemAllocs)/frames)
				}
			}
		}
	}
	for i := range all {
		for d := range 2 {
			// The allocations are counted for the whole process, so the lowest count is the most accurate.
			all[i].Time[d] = spread(times[i][d])
			all[i].Allocs[d] = spread(allocs[i][d]).Min
		}
	}
	return all, nil
}

// benchmarkRuns measures n calls of f with [testing.Benchmark].
func benchmarkRuns(n int, f func() error) (r testing.BenchmarkResult, err error) {
	testing.Init()
	benchtime := flag.Lookup("test.benchtime").Value // The testing package has no other way to set it.
	defer benchtime.Set(benchtime.String())
	if err := benchtime.Set(fmt.Sprint(n, "x")); err != nil {
		return r, err
	}
	r = testing.Benchmark(func(b *testing.B) {
		for b.Loop() {
			if err == nil {
				err = f()
			}
		}
	})
	return r, err
}

// A hypervisor is a guest's end of a link. It sends and receives a batch of frames.
type hypervisor interface {
	send() error
	receive() error
	close()
}

// A linkWay is a guestWay over a Link.
type linkWay struct {
	link   link.Link
	guest  hypervisor
	frames [][]byte
	bufs   [][]byte
	sizes  []int
}

func newLinkWay(l link.Link, guest hypervisor) *linkWay {
	w := &linkWay{link: l, guest: guest, sizes: make([]int, l.BatchSize())}
	for range w.sizes {
		w.bufs = append(w.bufs, make([]byte, link.MaxFrame))
	}
	for range guestBatch {
		w.frames = append(w.frames, make([]byte, guestFrame))
	}
	return w
}

func (w *linkWay) carry(dir int) error {
	if dir == down {
		return errors.Join(w.link.Write(w.frames), w.guest.receive())
	}
	if err := w.guest.send(); err != nil {
		return err
	}
	for got := 0; got < guestBatch; {
		n, err := w.link.Read(w.bufs, w.sizes)
		if err != nil {
			return err
		}
		got += n
	}
	return nil
}

func (w *linkWay) close() error {
	w.guest.close()
	return w.link.Close()
}

func guestTable(all []Guest) *table {
	first, last := &all[0], &all[len(all)-1]
	t := &table{
		title: fmt.Sprintf("guests: frames of %d bytes, %d at once, one core for both ends, %s each way, %d passes",
			guestFrame, guestBatch, grouped(first.Frames), first.Passes),
		heading: []string{"", "up ns/frame", "min", "allocs", "down ns/frame", "min", "allocs", "target", ""},
	}
	for i := range all {
		g := &all[i]
		target := ""
		met := ""
		if i == 0 {
			target = fmt.Sprintf("%d ns, 0 allocs", targetRings)
			met = verdict(g.fast() && g.allocates() == "")
		}
		t.add(g.Name, fmt.Sprintf("%.0f", g.Time[up].Median),
			fmt.Sprintf("%.0f", g.Time[up].Min), fmt.Sprintf("%.4f", g.Allocs[up]),
			fmt.Sprintf("%.0f", g.Time[down].Median), fmt.Sprintf("%.0f", g.Time[down].Min),
			fmt.Sprintf("%.4f", g.Allocs[down]), target, met)
	}
	times := func(d int) string { return fmt.Sprintf("%.1f", last.Time[d].Median/first.Time[d].Median) }
	t.add(last.Name+" / "+first.Name, times(up), "", "", times(down), "", "",
		fmt.Sprintf("%.1f both ways, from %d", first.times(last), targetStream), verdict(first.ahead(last)))
	return t
}

func (g *Guest) fast() bool {
	return g.Time[up].Median <= targetRings && g.Time[down].Median <= targetRings
}

// allocates describes the first direction in which the link allocates, or returns "".
func (g *Guest) allocates() string {
	for d, n := range g.Allocs {
		if n >= targetAllocs {
			return fmt.Sprintf("%s allocate %.4f objects a frame %s, target 0",
				g.Name, n, [...]string{up: "up", down: "down"}[d])
		}
	}
	return ""
}

// times returns the time that other takes for both directions, as a multiple of the time that g takes.
func (g *Guest) times(other *Guest) float64 {
	return (other.Time[up].Median + other.Time[down].Median) / (g.Time[up].Median + g.Time[down].Median)
}

func (g *Guest) ahead(other *Guest) bool { return g.times(other) >= targetStream }

// missedGuests returns the missed targets. Hard ones apply on every machine, and soft ones are times.
func missedGuests(all []Guest) (hard, soft []string) {
	if len(all) == 0 {
		return nil, nil
	}
	first, last := &all[0], &all[len(all)-1]
	if s := first.allocates(); s != "" {
		hard = append(hard, s)
	}
	if !first.fast() {
		soft = append(soft, fmt.Sprintf("%s take %.0f ns a frame up and %.0f down, target %d ns",
			first.Name, first.Time[up].Median, first.Time[down].Median, targetRings))
	}
	if !first.ahead(last) {
		soft = append(soft, fmt.Sprintf("%s carry %.1f times as many frames as a %s, target %d",
			first.Name, first.times(last), last.Name, targetStream))
	}
	return hard, soft
}
