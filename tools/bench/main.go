// Bench measures the codec's savings, its speed and its memory for many flows, and reports which
// targets are met:
//
//	go run ./tools/bench
//	go run ./tools/bench -only speed -cpuprofile cpu.prof
//
// It has these sections:
//
//	feeds    message log -> replay.Replay       link bytes per message by window, and those of a bridge
//	payloads generator -> replay.Replay         bytes of large messages, and those of zstd
//	sizes    capture -> replay.Replay           link bytes per message, with and without parsers, and with zstd
//	speed    trace -> schedule -> pass          time and allocations per packet, and those of zstd
//	sealing  trace -> TLS -> schedule -> pass   extra time per TLS record
//	guests   frames -> rings or a socket        time and allocations per frame, in each direction
//	flows    capgen -> schedule -> pass         time per packet and memory per flow, by number of flows
//
// # Method
//
// The clock is read for each frame, and not for each packet. A first pass therefore records which packets
// go into which frame, and when. That is the schedule. A timed pass collects a frame's packets with
// the clock stopped, passes them to the Merger, flushes it, and passes the frame to the Expander. It
// checks that the frames equal those of the schedule, which holds because a Merger changes its state
// only when it flushes. The packets are in the CPU's cache when the timing starts, as they are after a
// read. zstd gets the same packets and the same flushes.
//
// Every pass starts with new lanes and a warm-up. Several passes give a median and a minimum, and
// other load on the machine shows in the median. The sealing section measures CPU time instead,
// because its result is a small difference. The speed, sealing, guests and flows sections run with
// GOMAXPROCS(1) on a locked thread, so they include garbage collection.
//
// The sizes in docs/benchmarks.md come from the captures in testdata, so they are the same on every
// machine. The -page flag stores them in docs/data. Captures of real brokers get a separate table, and
// are also used to measure speed. Without them, that traffic is simulated.
//
// # Limits
//
//   - Only the codec is measured. Reading from the TUN interface and writing to lanes cost more.
//   - The speed targets apply to a fan-out to 100 subscribers. Other traffic is listed without targets,
//     and takes longer if its messages differ more.
//   - Each end of the lane encodes one direction and decodes the other. The times are sums over both
//     ends, divided by the packets of both directions.
//   - The TLS handshakes contain only what the codec examines. Nothing is signed, and certificates
//     consist of zeros.
//   - The times of a stream to a guest exclude the hypervisor's own rings. The guest reads each batch
//     with one call.
//   - The speed table uses klauspost's zstd at SpeedDefault, which is written in Go like sheaf. The
//     reference implementation in C is faster.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
)

func main() {
	err := run(os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
	case errors.Is(err, errUsage):
		os.Exit(2)
	case err != nil:
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

var (
	// errUsage means that the arguments are invalid, and that this has been reported.
	errUsage = errors.New("wrong arguments")
	// errMissed means that a run with -check has missed a target.
	errMissed = errors.New("targets missed")
)

// defaultRecorded is the directory of the repository's own captures, relative to its root.
const defaultRecorded = "testdata/recorded"

// options holds the command-line arguments.
type options struct {
	captures   string // captures is the directory of real brokers' captures. It may be empty.
	feeds      string // feeds is the directory of message logs. It may be empty.
	recorded   string // recorded is the directory of the repository's captures.
	page       string // page is the page whose data files and tables are updated. It may be empty.
	short      bool
	check      bool
	only       []string
	passes     int // Zero selects the default.
	json       string
	cpuProfile string
	memProfile string
}

// sections lists the measurements in the order in which they run.
var sections = []string{"feeds", "payloads", "sizes", "speed", "sealing", "guests", "flows"}

func run(args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	if o.cpuProfile != "" {
		f, err := os.Create(o.cpuProfile)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return fmt.Errorf("profiling into %s: %w", o.cpuProfile, err)
		}
		defer pprof.StopCPUProfile()
	}
	r, err := measure(o, stdout)
	if err != nil {
		return err
	}
	if o.json != "" {
		b, err := json.MarshalIndent(r, "", "  ")
		if err != nil {
			return err
		}
		if err := os.WriteFile(o.json, append(b, '\n'), 0o644); err != nil {
			return err
		}
	}
	return conclude(r, o.check, stdout)
}

func parse(args []string, stderr io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprintln(stderr, "usage: bench [flags]")
		flags.PrintDefaults()
	}
	only := ""
	flags.StringVar(&o.captures, "captures", "", "measure captures of real brokers in `DIR` too")
	flags.StringVar(&o.feeds, "feeds", "", "measure the message logs `DIR`/*.jsonl* too")
	flags.StringVar(&o.recorded, "recorded", defaultRecorded, "`DIR` of the recorded captures")
	flags.StringVar(&o.page, "page", "",
		"update the data files and tables of the page `FILE`, such as docs/benchmarks.md")
	flags.BoolVar(&o.short, "short", false,
		"take less time: leave out the largest captures and flow numbers, repeat less")
	flags.BoolVar(&o.check, "check", false, "exit with 1 when a size, the allocations or the memory miss their targets")
	flags.StringVar(&only, "only", "", "measure only `SECTIONS`, separated by commas: "+strings.Join(sections, ", "))
	flags.IntVar(&o.passes, "passes", 0,
		"take the times of speed from `N` passes, more for a profile (default 9 with targets, 3 without)")
	flags.StringVar(&o.json, "json", "", "write the results to `FILE` too")
	flags.StringVar(&o.cpuProfile, "cpuprofile", "", "write a CPU profile to `FILE`")
	flags.StringVar(&o.memProfile, "memprofile", "",
		"write a heap profile to `FILE`, taken while the most flows are remembered")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return o, err
		}
		return o, errUsage
	}
	if flags.NArg() > 0 {
		fmt.Fprintf(stderr, "bench: unexpected argument %q: captures are named by -captures DIR\n", flags.Arg(0))
		return o, errUsage
	}
	o.only = sections
	if only != "" {
		o.only = strings.Split(only, ",")
	}
	for _, s := range o.only {
		if !slices.Contains(sections, s) {
			fmt.Fprintf(stderr, "bench: -only %s: want some of %s\n", only, strings.Join(sections, ", "))
			return o, errUsage
		}
	}
	return o, nil
}

// A Result holds all measurements of a run.
type Result struct {
	Captures string    `json:"captures"` // Captures is the origin of the real brokers' captures.
	Feeds    []Feed    `json:"feeds,omitempty"`
	Payloads []Payload `json:"payloads,omitempty"`
	Sizes    []Size    `json:"sizes,omitempty"`
	Real     []Size    `json:"real_sizes,omitempty"` // Real holds the sizes of those captures.
	Speed    []Speed   `json:"speed,omitempty"`      // Only the first entry has targets.
	Sealing  []Sealing `json:"sealing,omitempty"`
	Guests   []Guest   `json:"guests,omitempty"` // Only the first entry has targets.
	Flows    []Flows   `json:"flows,omitempty"`
}

// measure runs the selected sections, and prints each when it has finished.
func measure(o options, w io.Writer) (*Result, error) {
	r := &Result{Captures: o.captures}
	fmt.Fprintf(w, "machine: %s/%s, %s, %d processors, times are of one of them\n",
		runtime.GOOS, runtime.GOARCH, runtime.Version(), runtime.NumCPU())
	var err error
	if slices.Contains(o.only, "feeds") && o.feeds != "" {
		if r.Feeds, err = measureFeeds(o.feeds); err != nil {
			return nil, err
		}
		feedTable(r.Feeds).write(w)
		if o.page != "" {
			if err := publishFeeds(o.page, r.Feeds); err != nil {
				return nil, err
			}
		}
	}
	if slices.Contains(o.only, "payloads") {
		if r.Payloads, err = measurePayloads(payloadCount); err != nil {
			return nil, err
		}
		payloadTable(r.Payloads).write(w)
		if o.page != "" {
			if err := publishPayloads(o.page, r.Payloads); err != nil {
				return nil, err
			}
		}
	}
	if slices.Contains(o.only, "sizes") {
		if r.Sizes, err = measureSizes(recorded(o.recorded)); err != nil {
			return nil, err
		}
		sizeTable("the captures in testdata", r.Sizes).write(w)
		if o.page != "" {
			if err := publishSizes(o.page, r.Sizes); err != nil {
				return nil, err
			}
		}
		if r.Real, err = measureSizes(realBrokers(o)); err != nil {
			return nil, err
		}
		if len(r.Real) > 0 {
			sizeTable("captures of real brokers in "+o.captures, r.Real).write(w)
		}
	}
	defer oneCore()()
	if slices.Contains(o.only, "speed") {
		if r.Speed, err = measureSpeed(o); err != nil {
			return nil, err
		}
		r.Speed[0].table().write(w)
		otherSpeeds(r.Speed[1:]).write(w)
	}
	if slices.Contains(o.only, "sealing") {
		if r.Sealing, err = measureSealing(o); err != nil {
			return nil, err
		}
		sealingTable(r.Sealing).write(w)
	}
	if slices.Contains(o.only, "guests") {
		if r.Guests, err = measureGuests(o); err != nil {
			return nil, err
		}
		guestTable(r.Guests).write(w)
	}
	var heap func() error
	if o.memProfile != "" {
		heap = func() error { return writeHeap(o.memProfile) }
	}
	if slices.Contains(o.only, "flows") {
		if r.Flows, err = measureFlows(flowNumbers(o.short), heap); err != nil {
			return nil, err
		}
		flowTable(r.Flows).write(w)
	} else if heap != nil {
		err = heap()
	}
	return r, err
}

// oneCore limits the program to one core until undo is called.
func oneCore() (undo func()) {
	runtime.LockOSThread()
	n := runtime.GOMAXPROCS(1)
	return func() {
		runtime.GOMAXPROCS(n)
		runtime.UnlockOSThread()
	}
}

// writeHeap writes a heap profile.
func writeHeap(name string) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	runtime.GC()
	err = pprof.Lookup("heap").WriteTo(f, 0)
	return errors.Join(err, f.Close())
}

// conclude prints the missed targets. With check, a missed target for size, allocations or memory is an
// error. A missed time is not, because times depend on the machine.
func conclude(r *Result, check bool, w io.Writer) error {
	var soft []string
	hard := slices.Concat(missedFeeds(r.Feeds), missedPayloads(r.Payloads))
	for _, s := range r.Real {
		if s.Must > 0 && s.Sheaf > s.Must {
			hard = append(hard, fmt.Sprintf("size of %s: %.2f B, must %.4g B", s.Name, s.Sheaf, s.Must))
		}
	}
	sizes := slices.Concat(r.Sizes, r.Real)
	for i := range sizes {
		if s := &sizes[i]; s.Opaque > 0 && !s.Noise && s.Kept() < mustKeep {
			hard = append(hard, fmt.Sprintf("savings on %s without parsers: %.2f of those with them, must %.2g",
				s.Name, s.Kept(), mustKeep))
		}
	}
	if len(r.Speed) > 0 {
		h, s := r.Speed[0].missed()
		hard = append(hard, h...)
		soft = append(soft, s...)
	}
	h, s := missedSealing(r.Sealing)
	hard = append(hard, h...)
	soft = append(soft, s...)
	h, s = missedGuests(r.Guests)
	hard = append(hard, h...)
	soft = append(soft, s...)
	h, s = missedFlows(r.Flows)
	hard = append(hard, h...)
	soft = append(soft, s...)

	fmt.Fprintln(w)
	for _, m := range append(slices.Clone(hard), soft...) {
		fmt.Fprintln(w, "MISSED:", m)
	}
	switch {
	case len(hard)+len(soft) == 0:
		fmt.Fprintln(w, "all targets met")
	case check && len(hard) > 0:
		return errMissed
	}
	return nil
}
