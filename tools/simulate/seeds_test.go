//go:build linux

package simulate

import (
	"math/rand/v2"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// fixedSeeds is the number of seeds that `go test` runs, starting at 1.
const fixedSeeds = 100

func number(t *testing.T, variable string, otherwise uint64) uint64 {
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("parsing the number in %s: %v", variable, err)
	}
	return n
}

// TestSeeds checks that no mix of faults breaks a promise. It runs SEEDS seeds, starting at SEED. With
// SEEDS=0 it runs until it is interrupted, and starts at a random seed unless SEED is set.
func TestSeeds(t *testing.T) {
	count, first := number(t, "SEEDS", fixedSeeds), uint64(1)
	if testing.Short() {
		count = number(t, "SEEDS", fixedSeeds/10)
	}
	if count == 0 {
		first = uint64(rand.Uint32())
	}
	first = number(t, "SEED", first)
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	s := newSimulator(t)
	var all outcome
	for n, failed, last := uint64(1), 0, false; !last; n++ {
		seed := first + n - 1
		o := s.check(t, mixed(seed))
		failed += min(len(o.findings), 1)
		all.elapsed += o.elapsed
		all.packets += o.packets
		all.waited = max(all.waited, o.waited)
		all.hash ^= o.hash
		last = n == count || ctx.Err() != nil
		if last || n%500 == 0 {
			t.Logf("seeds %d to %d: %d with findings; %v simulated, %d packets, longest standstill %v, trace %016x",
				first, seed, failed, all.elapsed.Round(time.Second), all.packets, all.waited.Round(ms), all.hash)
		}
	}
}
