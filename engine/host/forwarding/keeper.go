package forwarding

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"sheaf/engine/host/hostnet"
	"sheaf/internal/base/lifecycle"
)

const (
	// settleTime lets a program finish a change of the host. A DHCP client adds an uplink's address before its default route.
	settleTime = 300 * time.Millisecond
	// After it has changed a setting, a Keeper rests for minRest. That time doubles up to maxRest for as long as another
	// program undoes the changes.
	minRest = 100 * time.Millisecond
	maxRest = 5 * time.Second
	// restRatio is how many times as long as it has worked a Keeper rests at least.
	restRatio = 9
)

// KeeperConfig is what a [Keeper] or a [FirewallWatch] knows about its gateway.
type KeeperConfig struct {
	Root    string // Root is the directory that has etc, run and proc.
	Tunnel  string // Tunnel names the TUN interface.
	LANs    func() []netip.Prefix
	Network func() (*hostnet.Network, error)
	Log     *slog.Logger
}

// A Keeper keeps the forwarding settings of single interfaces as the saved lines and the host's present state call for.
// It changes nothing unless a line is for its TUN interface, because the lines otherwise belong to another gateway.
type Keeper struct {
	cfg         KeeperConfig
	wake        chan struct{}
	hostChanged atomic.Bool
	faults      faultList

	// Only Run uses the fields below.
	followers []follower
	// followed and refused are the result of the last look at the host, which was made for saved and lans.
	followed []string
	refused  []refusal
	saved    lines
	lans     []netip.Prefix
	// opened has the followed settings that the Keeper has turned on, and therefore turns off again.
	opened map[string]bool
	// recorded is what the Keeper has last read from its file, or has tried to write there.
	recorded record
}

// NewKeeper applies the saved lines. [Keeper.Run] does the rest.
func NewKeeper(cfg KeeperConfig) *Keeper {
	k := &Keeper{
		cfg:       cfg,
		wake:      make(chan struct{}, 1),
		followers: []follower{{version: IPv4, tunnel: cfg.Tunnel}, {version: IPv6, tunnel: cfg.Tunnel}},
		opened:    map[string]bool{},
	}
	k.saved = k.ownLines()
	k.apply()
	k.readRecord()
	k.HostChanged()
	return k
}

// readRecord continues from the gateway's last run, whose result holds until the first look at the host.
func (k *Keeper) readRecord() {
	if len(k.saved.on) == 0 { // The record may be another gateway's, like the lines.
		return
	}
	k.recorded = readRecord(RecordPath(k.cfg.Root, k.cfg.Tunnel))
	k.followed = k.recorded.Opened
	for _, setting := range k.recorded.Opened {
		k.opened[setting] = true
	}
	for i := range k.followers {
		f := &k.followers[i]
		f.uplinks = f.version.interfacesIn(k.recorded.Uplinks)
	}
}

// updateRecord writes the record if it has changed.
func (k *Keeper) updateRecord() {
	r := record{Opened: slices.Sorted(maps.Keys(k.opened))}
	for _, f := range k.followers {
		for _, name := range f.uplinks {
			r.Uplinks = append(r.Uplinks, f.version.Setting(name))
		}
	}
	if r.equal(k.recorded) {
		return
	}

	k.recorded = r
	if err := r.write(RecordPath(k.cfg.Root, k.cfg.Tunnel)); err != nil && len(r.Opened) > 0 {
		k.cfg.Log.Warn("after a restart, the gateway will not turn these settings off again", "settings", r.Opened, "err", err)
	}
}

// Wake makes the Keeper compare the settings, the lines and the LANs with what it knows. It never blocks.
// The gateway also calls it every few seconds, because the kernel does not announce that a write to IPv6's global setting
// has cleared those of the interfaces.
func (k *Keeper) Wake() { lifecycle.Signal(k.wake) }

// HostChanged is like [Keeper.Wake], but also makes the Keeper read the interfaces, addresses and routes.
func (k *Keeper) HostChanged() {
	k.hostChanged.Store(true)
	k.Wake()
}

// Faults returns why the host does not forward for a LAN.
func (k *Keeper) Faults() []string { return k.faults.list() }

// Run keeps the settings until ctx ends. It leaves them on, because the direct path to an adopted server needs them.
func (k *Keeper) Run(ctx context.Context) {
	var rest time.Duration
	var lastChange time.Time
	for receive(ctx, k.wake) {
		saved := k.ownLines()
		if k.hostChanged.Load() && len(saved.on) > 0 {
			lifecycle.Sleep(ctx, settleTime)
			saved = k.ownLines()
		}

		start := time.Now()
		k.look(saved)
		changes := k.apply()
		wait := restRatio * time.Since(start)
		k.updateRecord()

		if len(changes) > 0 {
			if start.Sub(lastChange) > 2*maxRest { // A fight is logged only once.
				k.cfg.Log.Info("changed the host's forwarding to suit the tunnel and its LANs", "settings", changes)
				rest = 0
			}
			lastChange = start
			rest = min(max(2*rest, minRest), maxRest)
			wait = max(wait, rest)
		}
		if len(saved.on) > 0 {
			lifecycle.Sleep(ctx, wait)
		}
	}
}

// receive waits for a channel, and reports false if ctx ends first.
func receive[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// ownLines returns the saved lines, unless they belong to another gateway.
func (k *Keeper) ownLines() lines {
	saved := readLines(k.cfg.Root)
	if !slices.ContainsFunc(saved.on, func(s string) bool { return InterfaceOf(s) == k.cfg.Tunnel }) {
		return lines{}
	}
	return saved
}

// look works out which interfaces without a line should forward, if that may have changed.
func (k *Keeper) look(saved lines) {
	var lans []netip.Prefix
	if len(saved.on) > 0 {
		lans = k.cfg.LANs()
	}
	hostChanged := k.hostChanged.Swap(false)
	if !hostChanged && saved.equal(k.saved) && slices.Equal(lans, k.lans) {
		return
	}
	k.saved = saved
	k.lans = lans

	n := new(hostnet.Network)
	if len(lans) > 0 {
		var err error
		if n, err = k.cfg.Network(); err != nil { // The last result holds until the next attempt.
			k.hostChanged.Store(true)
			return
		}
	}

	k.followed = nil
	k.refused = nil
	for i := range k.followers {
		f := &k.followers[i]
		interfaces, refused := f.follow(n, saved, lans)
		for _, name := range interfaces {
			k.followed = append(k.followed, f.version.Setting(name))
		}
		k.refused = append(k.refused, refused...)
	}
}

// apply writes the settings that differ from the last look, and returns them with their new values.
func (k *Keeper) apply() (changes []string) {
	var faults []string
	change := func(setting, from, to string) bool {
		path := settingPath(k.cfg.Root, setting)
		if valueAt(path) != from {
			return false
		}
		err := os.WriteFile(path, []byte(to), 0o644)
		if err == nil {
			changes = append(changes, setting+"="+to)
		} else if !errors.Is(err, fs.ErrNotExist) {
			faults = append(faults, fmt.Sprintf("cannot change the forwarding of %s: %v", InterfaceOf(setting), err))
		}
		return err == nil
	}

	for setting := range k.opened {
		if slices.Contains(k.followed, setting) {
			continue
		}
		delete(k.opened, setting)
		// IPv4's global setting works through those of the interfaces, so whoever has turned it on relies on this one.
		isShared := setting == IPv4.Setting(InterfaceOf(setting)) && valueAt(settingPath(k.cfg.Root, IPv4.Global)) != "0"
		if !isShared && !slices.Contains(k.saved.on, setting) {
			change(setting, "1", "0")
		}
	}
	for _, setting := range k.saved.on {
		change(setting, "0", "1")
	}
	for _, setting := range k.followed {
		if change(setting, "0", "1") {
			k.opened[setting] = true
		}
	}

	for _, r := range k.refused {
		if !versionOf(r.lan).IsOn(k.cfg.Root, r.iface) {
			faults = append(faults, fmt.Sprintf("only %s leads to the LAN %v, and it does not forward, because the LAN may not be its own; %s",
				r.iface, r.lan, seeDoctor))
		}
	}
	k.faults.set(faults, k.cfg.Log)
	return changes
}
