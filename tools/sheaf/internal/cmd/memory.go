package cmd

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"

	"sheaf/engine"
	"sheaf/engine/status"
)

// limitMemory gives gateway and garbage collector one soft limit, and paces the collector,
// until undo is called. The limit is that of the configuration, or GOMEMLIMIT, or nine tenths of
// what the process can have.
func limitMemory(g *engine.Gateway) (undo func()) {
	before := debug.SetMemoryLimit(-1)
	limit := cmp.Or(g.Memory().Limit, before)
	if limit == math.MaxInt64 {
		limit = availableMemory(os.DirFS("/")) / 10 * 9
	}
	g.SetMemoryLimit(limit)
	debug.SetMemoryLimit(cmp.Or(limit, before))
	p := &pacer{gateway: g, paces: os.Getenv("GOGC") == ""}
	p.collected()
	ctx, cancel := context.WithCancel(context.Background())
	if p.paces {
		go trimMemory(ctx)
	}
	return func() {
		cancel()
		p.stop()
		debug.SetMemoryLimit(before)
	}
}

// availableMemory returns the least of the host's memory and the limits of the process's control
// group and those above it (cgroups(7), both versions), in bytes; 0 where none is known.
func availableMemory(root fs.FS) (least int64) {
	read := func(name, format string, unit int64) {
		var n int64
		b, _ := fs.ReadFile(root, name) // what is not there, or says max, is no limit
		if _, err := fmt.Sscanf(string(b), format, &n); err == nil && (least == 0 || n*unit < least) {
			least = n * unit
		}
	}
	read("proc/meminfo", "MemTotal: %d kB", 1<<10)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controller, dir, _ := strings.Cut(rest, ":")
		file, ok := map[string]string{"": "memory.max", "memory": "memory.limit_in_bytes"}[controller]
		for ; ok; dir, ok = path.Dir(dir), dir != path.Dir(dir) {
			read(path.Join("sys/fs/cgroup", controller, dir, file), "%d", 1)
		}
	}
	return least
}

// A pacer keeps the garbage collector from doubling what peers hold. Go lets garbage grow to
// as much as is alive, so a budget of 64 MiB would stand for 128. It also reports the result of
// each collection to the gateway.
type pacer struct {
	mu      sync.Mutex
	gateway *engine.Gateway // gateway is nil after stop.
	paces   bool            // paces is false if the user has set GOGC.
}

// collected sets the goal of the next collection, and has itself called after that.
func (p *pacer) collected() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gateway == nil {
		return
	}
	heap := sumMetrics("/gc/heap/live:bytes")
	p.gateway.SetLiveMemory(heap + sumMetrics(outsideHeap...))
	if p.paces {
		debug.SetGCPercent(gcPercent(heap, p.gateway.Memory()))
	}
	runtime.AddCleanup(new(*pacer), (*pacer).collected, p)
}

func (p *pacer) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gateway = nil
	if p.paces {
		debug.SetGCPercent(100)
	}
}

// outsideHeap names the goroutines' stacks and the runtime's own memory, which Go's limit includes.
var outsideHeap = []string{
	"/memory/classes/heap/stacks:bytes",
	"/memory/classes/metadata/mspan/inuse:bytes",
	"/memory/classes/metadata/other:bytes",
	"/memory/classes/other:bytes",
}

func sumMetrics(names ...string) (sum int64) {
	samples := make([]metrics.Sample, len(names))
	for i, name := range names {
		samples[i].Name = name
	}
	metrics.Read(samples)
	for _, s := range samples {
		sum += int64(s.Value.Uint64())
	}
	return sum
}

// garbagePerPeer is added to the goal for each peer. Without it, a hub whose sites return together
// spends a third of its CPU time on collections, because its heap grows in many small steps.
const garbagePerPeer = 64 << 10

// smallHeap is the size to which a heap may grow as it would by default.
const smallHeap = 48 << 20

// gcPercent returns GOGC for a heap with the given live bytes. Twice the peers' peak counts as their
// state, which includes the transports' buffers and an epoch that has just ended. That state leaves
// room for a sixteenth of garbage, and the rest of the heap for as much as its own size.
func gcPercent(live int64, peers status.Memory) int {
	garbage := max(live-min(2*peers.Peak, live)*15/16+peers.Peers*garbagePerPeer, smallHeap-live)
	return int(min(100*garbage/max(live, 1), mostGarbage))
}
