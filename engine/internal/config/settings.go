package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"time"

	"sheaf/engine/bill"
	"sheaf/netstack"
	"sheaf/netstack/vsock"
)

// StallTime returns stall, or its default.
func (c *Config) StallTime() time.Duration { return c.Stall.or(defaultStall) }

// MTU returns that of the gateway's device, else of its guests or its stack.
func MTU(c *Config) int {
	switch {
	case c.TUN != nil:
		return cmp.Or(c.TUN.MTU, netstack.DefaultMTU)
	case c.VM != nil:
		return cmp.Or(c.VM.MTU, netstack.DefaultMTU)
	}
	return netstack.DefaultMTU
}

// LocalPrefixes returns what the configuration says is at this end, whether or not the host has
// the same address: what [[forward]] connects from, single addresses of [terminate], and
// the guests' networks.
func LocalPrefixes(c *Config) (all []netip.Prefix) {
	for _, p := range c.Address {
		all = append(all, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
	}
	if c.Terminate != nil {
		for _, p := range c.Terminate.Prefixes {
			if p.IsSingleIP() {
				all = append(all, p.Prefix)
			}
		}
	}
	if c.VM != nil {
		all = append(all, GuestNetworks(c.VM)...)
	}
	return all
}

// NeedsVsock tells whether the gateway has sockets of vsock.
func NeedsVsock(c *Config) bool {
	if len(c.Forward) == 0 && c.Terminate == nil {
		return false
	}
	for i := range c.Forward {
		if strings.HasPrefix(c.Forward[i].From, vsockScheme) {
			return true
		}
	}
	if c.Terminate != nil {
		for _, to := range c.Terminate.Map {
			if strings.HasPrefix(to, vsockScheme) {
				return true
			}
		}
	}
	return c.VM != nil
}

// Tariff returns price and budget.
func (c *Config) Tariff() bill.Tariff { return bill.NewTariff(c.Price, c.Budget) }

// MonthPath returns where the month's bytes are kept, or "" where nothing asks for them.
func (c *Config) MonthPath() string {
	if c.Tariff().IsZero() {
		return c.MonthFile
	}
	return cmp.Or(c.MonthFile, DefaultMonthFile)
}

// DefaultMonthFile is where the month's bytes are kept, unless the configuration says.
const DefaultMonthFile = "/var/lib/sheaf/month"

// DefaultControl is the path of the control socket where the configuration
// names none.
const DefaultControl = "/run/sheaf/control"

// maxMetric is the worst metric that wins over fallback routes.
const maxMetric = 0x7F<<24 - 1

// vsockScheme begins addresses of vsock, as those of TCP and unix sockets begin with theirs.
const vsockScheme = "vsock:"

// Plain tells whether the host's other routes carry while a peer is down. t may be nil.
func (t *TUN) Plain() bool { return t != nil && t.Fallback == fallbackPlain }

// Refuses tells whether there are fallback routes.
func Refuses(t *TUN) bool { return t.Fallback != fallbackRoute && !t.Plain() }

// VsockFrom returns where a [[forward]] listens on vsock; ok is false where it is elsewhere.
func VsockFrom(f *Forward) (a vsock.Addr, ok bool, err error) {
	if !strings.HasPrefix(f.From, vsockScheme) {
		return a, false, nil
	}
	if a, err = vsock.ParseAddr(f.From); err == nil && (a.Guest != "" || a.CID != 0) {
		err = fmt.Errorf("%q names a guest: expected vsock:PORT, where guests call, or vsock:/PATH:PORT", f.From)
	}
	return a, true, err
}

// NeedRestart returns the keys in which two configurations differ, of those that Reload
// does not take.
func NeedRestart(a, b *Config) (keys []string) {
	fixed := func(c Config) reflect.Value {
		c.KeyOriginal = nil
		c.Key, c.Peers, c.Rate, c.Memory.Peer = "", nil, Rate{}, 0
		c.Price, c.Budget, c.MonthFile = bill.Price{}, bill.Budget{}, ""
		if c.VM != nil {
			c.VM = new(*c.VM)
			c.VM.Ports = nil
		}
		return reflect.ValueOf(c)
	}
	other := fixed(*b)
	for field, v := range fixed(*a).Fields() {
		if field.IsExported() && !reflect.DeepEqual(v.Interface(), other.FieldByIndex(field.Index).Interface()) {
			keys = append(keys, field.Tag.Get("toml"))
		}
	}
	return keys
}

const (
	// defaultStall is how long nothing gets through before an epoch ends. Chosen, not
	// measured: three round trips by satellite (600 ms), so that a loss and its repair
	// fit in.
	defaultStall = 2 * time.Second
	// The queue before the encoder. Chosen, not measured: what waits for longer has
	// most likely been sent again by its host (Linux does after 200 ms and a round
	// trip); 4 MiB are 67 Mbit/s for as long.
	defaultQueueBytes = 4 << 20
	defaultQueueTime  = 500 * time.Millisecond
)

// QueueLimits returns the limits of each lane's queue.
func QueueLimits(c *Config) (bytes int, age time.Duration) {
	return cmp.Or(c.Queue.Bytes, defaultQueueBytes), c.Queue.Time.or(defaultQueueTime)
}

// ControlPath returns the path of the control socket, or "" if it is turned off.
func ControlPath(c *Config) string {
	if c.Control == noControl {
		return ""
	}
	return cmp.Or(c.Control, DefaultControl)
}

// These are the size limits of the files that are read whole, in bytes.
const (
	MaxFileSize      = 64 << 20
	MaxTokenFileSize = 64 << 10
)
