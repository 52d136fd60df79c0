package engine

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"sync"
	"testing"
	"time"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/config"
	"sheaf/internal/testbed/porttest"
	"sheaf/parsers"
)

const (
	lightSites     = 20
	sensorsPerSite = 5
	// In each round, every sensor publishes a reading and one of them gets a command.
	sensorRounds = 200
	// sitesEnv passes the directory of the sites' configurations to the child process.
	sitesEnv = "SHEAF_TEST_SITES"
)

// BenchmarkHubMemory measures what a connected light site adds to a hub. The sites run in a child
// process, so that the heap is the hub's alone. HEAP_PROFILE names a file for a profile of it.
func BenchmarkHubMemory(b *testing.B) {
	if dir := os.Getenv(sitesEnv); dir != "" {
		runLightSites(b, dir)
		return
	}
	dir, listen := b.TempDir(), porttest.Free(b)
	hubKey := filepath.Join(dir, "hub.key")
	hub := newKey(b, hubKey)
	const own = "key = %q\ncontrol = \"off\"\n"
	const peer = "[[peer]]\nname = %q\nfingerprint = %q\nallowed = [%q]\n"
	const tun = "[tun]\naddress = [\"10.99.0.1/32\"]\n" // A scriptPort takes its place.
	var peers []string
	for i := range 1 + lightSites {
		path := filepath.Join(dir, fmt.Sprint(i))
		peers = append(peers, fmt.Sprintf(peer, fmt.Sprint("site", i), newKey(b, path+".key"), fmt.Sprintf("10.1.%d.0/24", i)))
		text := fmt.Appendf(nil, own+tun+peer+"endpoint = %q\n", path+".key", "hub", hub, "10.2.0.0/24", listen)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			b.Fatal(err)
		}
	}
	text := fmt.Appendf(nil, own+"listen = %q\n"+tun+"%s", hubKey, listen, peers[0])
	g, port := startScripted(b, text)

	child := exec.CommandContext(b.Context(), os.Args[0], "-test.run=^$", "-test.bench=^BenchmarkHubMemory$", "-test.benchtime=1x")
	child.Env, child.Stderr = append(os.Environ(), sitesEnv+"="+dir), os.Stderr
	proceed, err := child.StdinPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = child.Wait() }) // The context has killed it.

	// The first site makes the hub allocate what all sites share.
	port.play(b, 0, true)
	before := liveMemory()
	for _, p := range peers[1:] {
		text = append(text, p...)
	}
	if err := g.Reload(mustParse(b, text)); err != nil {
		b.Fatal(err)
	}
	fmt.Fprintln(proceed)
	var all sync.WaitGroup
	for i := range lightSites {
		all.Go(func() { port.play(b, 1+i, true) })
	}
	all.Wait()
	after := liveMemory()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric((float64(after.HeapAlloc)-float64(before.HeapAlloc))/lightSites, "heap-B/site")
	b.ReportMetric((float64(after.StackInuse)-float64(before.StackInuse))/lightSites, "stack-B/site")
	b.ReportMetric(float64(g.Memory().Held)/(1+lightSites), "codec-B/site")
	if path := os.Getenv("HEAP_PROFILE"); path != "" {
		f, err := os.Create(path)
		if err != nil {
			b.Fatal(err)
		}
		defer f.Close()
		if err := pprof.WriteHeapProfile(f); err != nil {
			b.Fatal(err)
		}
	}
}

// runLightSites starts one site, and the others after a line of input. It returns when the input ends.
func runLightSites(b *testing.B, dir string) {
	var all sync.WaitGroup
	for i := range 1 + lightSites {
		text, err := os.ReadFile(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			b.Fatal(err)
		}
		g, port := startScripted(b, text)
		waitUp(b, &site{g: g})
		all.Go(func() { port.play(b, i, false) })
		if i == 0 {
			_, _ = fmt.Scanln()
		}
	}
	all.Wait()
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func liveMemory() (m runtime.MemStats) {
	runtime.GC()
	runtime.GC() // A sync.Pool is emptied by the second collection.
	runtime.ReadMemStats(&m)
	return m
}

func mustParse(b *testing.B, text []byte) *Config {
	cfg, err := config.Parse(text)
	if err != nil {
		b.Fatal(err)
	}
	return cfg
}

func startScripted(b *testing.B, text []byte) (*Gateway, *scriptPort) {
	ctx, cancel := context.WithCancel(b.Context())
	port := &scriptPort{out: make(chan []byte), closed: ctx.Done(), cancel: cancel}
	for i := range port.arrived {
		port.arrived[i] = make(chan struct{}, 4*sensorsPerSite)
	}
	g, err := NewOn(mustParse(b, text), slog.New(slog.DiscardHandler), port, nil)
	if err != nil {
		b.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		defer g.Close()
		if err := g.Run(ctx); err != nil {
			b.Error(err)
		}
	})
	b.Cleanup(running.Wait)
	return g, port
}

// A scriptPort is a Port that stands for the broker, or for the sensors of one site.
type scriptPort struct {
	out     chan []byte
	arrived [1 + lightSites]chan struct{} // arrived signals each packet of a site's connections.
	closed  <-chan struct{}
	cancel  func()
}

func (p *scriptPort) BatchSize() int { return 1 }
func (p *scriptPort) Close() error   { p.cancel(); return nil }

func (p *scriptPort) Read(bufs [][]byte, sizes []int) (int, error) {
	select {
	case packet := <-p.out:
		sizes[0] = copy(bufs[0], packet)
		return 1, nil
	case <-p.closed:
		return 0, os.ErrClosed
	}
}

func (p *scriptPort) Write(packets [][]byte) error {
	for _, b := range packets {
		p.arrived[max(b[14], b[18])] <- struct{}{} // The third byte of the broker's address is zero.
	}
	return nil
}

// play sends one end's packets of a site's traffic, and waits for those of the other end.
func (p *scriptPort) play(b *testing.B, site int, broker bool) {
	const up, down = 0, 1
	var seq [sensorsPerSite][2]uint32
	var millis uint32
	pass := func(sensor, direction int, payload []byte) {
		s := codectest.Segment{
			Client: site<<8 + 1 + sensor, Down: direction == down, Flags: parsers.FlagACK, Window: 502,
			Seq: seq[sensor][direction], Ack: seq[sensor][1-direction], TSval: millis, TSecr: millis, Payload: payload,
		}
		seq[sensor][direction] += uint32(len(payload))
		if s.Down == broker {
			p.out <- s.Packet()
			return
		}
		select {
		case <-p.arrived[site]:
		case <-time.After(hangGuard):
			b.Errorf("a packet of site %d did not arrive", site)
			runtime.Goexit()
		}
	}
	for round := range sensorRounds {
		millis += 15_000
		for i := range sensorsPerSite {
			reading := fmt.Sprintf(`{"time":%d,"temperature":%d.%d,"humidity":%d}`, millis, 20+i, round*i%7, 40+round*round%11)
			pass(i, up, codectest.Publish(fmt.Sprintf("site/%d/sensor/%d", site, i), reading, 0))
		}
		for i := range sensorsPerSite {
			pass(i, down, nil)
		}
		i, command := round%sensorsPerSite, fmt.Sprintf(`{"id":%d,"setpoint":%d}`, round, 18+round%7)
		pass(i, down, codectest.Publish(fmt.Sprintf("site/%d/command/%d", site, i), command, 0))
		pass(i, up, nil)
	}
}
