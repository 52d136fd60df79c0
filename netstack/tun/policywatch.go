//go:build linux

package tun

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/lifecycle"
)

// A policyWatch keeps the result of the last search for detours. A search can take thousands of
// look-ups, so it has its own sockets and runs without the interface's routing lock.
type policyWatch struct {
	stale     chan struct{} // stale asks for a new search.
	pinsStale chan struct{} // pinsStale asks for an update of the pins, which must not wait for a long search.
	fault     atomic.Pointer[string]

	mu     sync.Mutex // mu guards the sockets.
	kernel *routeSocket
	handle *netlink.Handle
}

// policyRest is the shortest pause between two searches.
const policyRest = 250 * time.Millisecond

func (w *policyWatch) open() (err error) {
	w.stale = make(chan struct{}, 1)
	w.pinsStale = make(chan struct{}, 1)
	if w.kernel, err = openRouteSocket(); err != nil {
		return err
	}
	w.handle, err = netlink.NewHandle(unix.NETLINK_ROUTE)
	return err
}

func (w *policyWatch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.kernel.close()
	if w.handle != nil {
		w.handle.Close()
	}
	w.kernel = nil
	w.handle = nil
}

// invalidate reports a change of the host's routes or rules.
func (w *policyWatch) invalidate() {
	lifecycle.Signal(w.pinsStale)
	lifecycle.Signal(w.stale)
}

// current returns the description of the detours, or "" if there are none.
func (w *policyWatch) current() string {
	if fault := w.fault.Load(); fault != nil {
		return *fault
	}
	return ""
}

// WatchPolicy updates the pins (pin.go) and searches for a [Detour] around the added routes after each change that
// [Interface.Keep] sees, until ctx ends. Each uses at most a tenth of a CPU. When the result changes,
// it calls report with a description, which is empty once no detour remains. [Interface.Faults]
// includes that description.
func (t *Interface) WatchPolicy(ctx context.Context, report func(fault string)) {
	w := &t.policy
	updatePins := func() {
		t.routing.Lock()
		defer t.routing.Unlock()
		t.updatePins()
	}

	var pins sync.WaitGroup
	defer pins.Wait()
	pins.Go(func() { repeatWhenStale(ctx.Done(), w.pinsStale, policyRest, updatePins) })

	lifecycle.Signal(w.stale)
	repeatWhenStale(ctx.Done(), w.stale, policyRest, func() {
		updatePins() // The search must not report a rule that the pins are about to override.
		switch fault, err := t.describeDetours(); {
		case err != nil: // A concurrent change can interrupt a listing.
			lifecycle.Signal(w.stale)
		case fault != w.current():
			w.fault.Store(&fault)
			report(fault)
		}
	})
}

// describeDetours describes one detour and counts the others.
func (t *Interface) describeDetours() (string, error) {
	prefixes := t.Routes()
	w := &t.policy
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.kernel == nil { // The interface has been closed.
		return w.current(), nil
	}

	p, err := readPolicy(w.kernel, w.handle, t.index)
	if err != nil {
		return "", err
	}

	found, _ := p.detours(prefixes)
	if len(found) == 0 {
		return "", nil
	}

	// A filter must not hide a detour that cannot be intended.
	d := found[max(0, slices.IndexFunc(found, func(d Detour) bool { return !d.MayBeIntended() }))]
	switch {
	case len(found) > 1:
		return fmt.Sprintf(`%v; %d routes are affected, and "sheaf doctor" prints the rules that restore them`,
			d, len(found)), nil
	case d.MayBeIntended():
		return fmt.Sprintf("%v; unless you intend that, run: %s", d, d.Fix), nil
	}
	return fmt.Sprintf("%v; run: %s", d, d.Fix), nil
}
