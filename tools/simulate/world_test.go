//go:build linux

package simulate

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
	"gvisor.dev/gvisor/pkg/log"

	"sheaf/tunnel"
)

// A promise is named by what breaks it.
type promise string

const (
	broken       promise = "a connection broke"
	lost         promise = "messages are missing"
	wrongMessage promise = "a wrong message"
	wrongByte    promise = "a packet that never went in"
	twice        promise = "a packet twice"
	disorder     promise = "a packet out of order"
	standstill   promise = "a lane stands still"
	blame        promise = "a gateway's fault"
	noticed      promise = "a mild fault was noticed"
	unsettled    promise = "not as before the faults"
	leftover     promise = "something goes on running"
)

// An outcome is what became of a plan.
type outcome struct {
	findings   map[promise]string // the first of each
	hash       uint64             // of all packets and their times
	elapsed    time.Duration
	packets    int           // that hosts sent
	bytes      int           // of the IP packets that gateways sent
	keepalives int           // packets of one byte that they sent
	struck     int           // packets, and other things, that faults befell
	waited     time.Duration // the longest that a lane stood still while nothing cut it
	latest     time.Duration // the longest that a message took, but for the slow reader's
	epochs     uint64        // the most of a lane, of the gateways that ran last
	refused    int           // packets answered with ICMP
}

// A world is a plan being simulated. Its goroutines take turns, so it needs no lock.
type world struct {
	outcome
	plan     *plan
	keys     [2]key
	ctx      context.Context // ends when all is judged
	began    time.Time
	digest   *xxhash.Digest
	sites    [2]*site
	sessions []session
	active   []*fault
	pending  int           // faults that are not over
	process  sync.Mutex    // held by a fault that befalls gateways
	calm     time.Duration // since when no fault has begun, and nothing was cut
	unread   time.Duration // until when the slow reader does not read
}

// verbose is 1 to print faults and the gateways' logs, 2 for the packets between them too.
var verbose, _ = strconv.Atoi(os.Getenv("TRACE"))

func (w *world) now() time.Duration { return time.Since(w.began) }

// sleepUntil reports false if the simulation ends first.
func (w *world) sleepUntil(at time.Duration) bool {
	select {
	case <-time.After(at - w.now()):
	case <-w.ctx.Done():
	}
	return w.ctx.Err() == nil
}

func (w *world) trace(b []byte) {
	w.digest.Write(binary.BigEndian.AppendUint64(nil, uint64(w.now())))
	w.digest.Write(b)
}

func (w *world) note(format string, args ...any) {
	if verbose > 0 {
		fmt.Printf("%9.4f %s\n", w.now().Seconds(), fmt.Sprintf(format, args...))
	}
}

func (w *world) find(p promise, format string, args ...any) {
	if w.findings[p] == "" {
		w.findings[p] = fmt.Sprintf("at %v: ", w.now()) + fmt.Sprintf(format, args...)
		w.note("FINDING: %s %s", p, w.findings[p])
	}
}

// inflict runs a fault from its beginning to its end.
func (w *world) inflict(f *fault) {
	defer func() { w.pending-- }()
	w.sleepUntil(f.at)
	if f.process {
		w.process.Lock()
		defer w.process.Unlock()
	}
	w.note("BEGIN %v", f)
	w.measure()
	if w.active = append(w.active, f); !f.mild {
		w.calm = w.now()
	}
	var end func()
	if f.begin != nil {
		w.struck++
		end = f.begin(f, w.sites[f.site])
	}
	time.Sleep(f.length)
	w.note("END %s", f.name)
	if end != nil {
		end()
	}
	w.measure()
	w.active = slices.DeleteFunc(w.active, func(o *fault) bool { return o == f })
}

// cut reports whether the faults leave no way between the sites.
func (w *world) cut() bool {
	for _, carrier := range w.plan.carriers {
		if !slices.ContainsFunc(w.active, func(f *fault) bool { return f.cuts || f.blocks == carrier }) {
			return false
		}
	}
	return true
}

// measure looks for how long lanes have stood still: since a packet went in of which
// neither itself nor a later one has come out.
func (w *world) measure() {
	now := w.now()
	if w.cut() || w.ctx.Err() != nil {
		w.calm = now
	}
	for _, s := range w.sites {
		for class, waiting := range s.ledger.lanes {
			if len(waiting) == 0 {
				continue
			}
			waited, most := now-max(waiting[0].at, w.calm), w.plan.wait
			if caller := w.sites[0].uplink; s.number == 1 && (!w.plan.bothCall || caller.outer != caller.inner) {
				most += w.plan.idle
			}
			if w.waited = max(w.waited, waited); waited > most {
				w.find(standstill, "%v from the %s, for more than %v", tunnel.Class(class), s.name, most)
			}
		}
	}
}

// tick is how often a lane that stands still is probed, so that the time until it moves
// is the gateways' and not that of the hosts' backoff. One that moves, or idles, is not.
const tick = 100 * ms

// watch lets time pass until done, or for so long at most.
func (w *world) watch(most time.Duration, done func() bool) {
	for end := w.now() + most; w.now() < end && !done(); {
		time.Sleep(tick)
		w.measure()
		for _, s := range w.sites {
			for class, waiting := range s.ledger.lanes {
				if len(waiting) > 0 && w.now()-waiting[0].at > w.plan.rtt+tick && !w.cut() && w.waited < time.Minute {
					s.toGateway(probe(s, class))
				}
			}
		}
	}
}

// patience is how long after the last fault all has to be well: gateways try their
// preferred carrier at least every 5 minutes.
const patience = 10 * time.Minute

func (w *world) run() {
	ctx, cancel := context.WithCancel(context.Background())
	w.ctx, w.began = ctx, time.Now()
	w.sites = [2]*site{newSite(w, 0), newSite(w, 1)}
	for _, s := range w.sites {
		s.start()
	}
	for _, port := range ports {
		go w.serve(w.sites[w.plan.broker].hosts.listen(port, 0, func(io.Closer) {}))
	}
	for i := range w.sessions {
		go w.client(i)
	}
	for _, f := range w.plan.faults {
		w.pending++
		go w.inflict(&f)
	}
	if w.plan.script != nil {
		w.plan.script(w)
	}
	w.watch(time.Hour, func() bool { return w.pending == 0 && w.now() >= shortest })
	w.watch(patience, func() bool { return !slices.ContainsFunc(w.sessions, func(s session) bool { return s.ended < 2 }) })
	for end := w.now() + patience; !w.settled() && w.now() < end; {
		w.watch(5*sec, func() bool { return false })
	}
	w.judge()
	cancel()
	for _, s := range w.sites {
		s.stop(false)
	}
	w.elapsed, w.hash = w.now(), w.digest.Sum64()
	for _, s := range w.sites {
		s.uplink.link.Close()
		s.uplink.kernel.stack.Destroy()
		s.hosts.stack.Destroy()
	}
	time.Sleep(stopTime)
}

// settled reports whether both gateways say that they are up, over their first carrier.
func (w *world) settled() bool {
	return !slices.ContainsFunc(w.sites[:], func(s *site) bool {
		status := s.status()
		return !status.Up || status.Carrier != w.plan.carriers[0]
	})
}

// judge looks at what can be known only in the end.
func (w *world) judge() {
	for i, s := range w.sessions {
		if s.ended < 2 {
			w.find(lost, "session %d: %+v", i, s)
		}
	}
	dropped := 0
	for _, s := range w.sites {
		status := s.status()
		if !status.Up || status.Carrier != w.plan.carriers[0] {
			w.find(unsettled, "%s: up: %v, over %q: %s", s.name, status.Up, status.Carrier, status.Error)
		}
		for _, l := range status.Lanes {
			w.epochs = max(w.epochs, l.Epochs)
		}
		w.packets += s.ledger.count
		dropped += s.ledger.dropped
	}
	if w.plan.unnoticed && (w.epochs != 1 || dropped > 0 || w.refused > 0) {
		w.find(noticed, "%d epochs, %d packets dropped, %d refused", w.epochs, dropped, w.refused)
	}
}

type key struct{ path, fingerprint string }

// A simulator runs the plans of a test.
type simulator struct{ keys [2]key }

func newSimulator(t *testing.T) *simulator {
	t.Setenv("QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING", "1")
	log.SetTarget(&log.Writer{Next: io.Discard}) // gVisor warns of every SYN that comes twice
	cryptotest.SetGlobalRandom(t, 0)
	var s simulator
	for i := range s.keys {
		k, err := tunnel.GenerateKey()
		must(err)
		s.keys[i] = key{filepath.Join(t.TempDir(), "key"), k.Fingerprint().String()}
		must(k.Save(s.keys[i].path))
	}
	return &s
}

// run simulates a plan.
func (s *simulator) run(t *testing.T, p *plan) (o outcome) {
	w := &world{plan: p, keys: s.keys, sessions: slices.Clone(p.sessions), digest: xxhash.New()}
	w.findings = map[promise]string{}
	defer time.AfterFunc(10*time.Minute, func() {
		debug.SetTraceback("all")
		panic("a goroutine spins, and time does not pass")
	}).Stop()
	defer func() {
		if r := recover(); r != nil { // synctest's, about goroutines that remain
			stacks := make([]byte, 16<<10)
			w.findings[leftover] = fmt.Sprintf("%v\n%s", r, stacks[:runtime.Stack(stacks, true)])
		}
		o = w.outcome
	}()
	cryptotest.SetGlobalRandom(t, p.seed)
	sched.seed(p.seed)
	synctest.Test(t, func(*testing.T) { w.run() })
	return
}

// check simulates a plan, and fails the test with its findings and the command that
// replays it.
func (s *simulator) check(t *testing.T, p *plan, replay string) outcome {
	t.Helper()
	_ = os.WriteFile(os.Getenv(replayFile), []byte(replay), 0o600)
	o := s.run(t, p)
	_ = os.Remove(os.Getenv(replayFile))
	var found string
	for _, promise := range slices.Sorted(maps.Keys(o.findings)) {
		found += fmt.Sprintln(promise, o.findings[promise])
	}
	if found != "" {
		t.Errorf("%v\n%sreplay: %s", p, found, replay)
	}
	return o
}
