package forwarding

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/host/hostnet"
)

const (
	wan  = "wan 192.0.2.2/24 0.0.0.0/0"
	eth1 = "eth1 10.1.0.1/24"
)

// A fakeHost has a running Keeper. It needs a synctest bubble.
type fakeHost struct {
	*Keeper
	t       *testing.T
	root    string
	version Version
	log     bytes.Buffer
	stop    context.CancelFunc

	mu      sync.Mutex
	network *hostnet.Network
	reads   int
}

// newFakeHost saves the lines for the tunnel and for some interfaces, each of which may end in "=0".
func newFakeHost(t *testing.T, saved, lans string, interfaces ...string) *fakeHost {
	h := &fakeHost{t: t, root: t.TempDir()}
	var prefixes []netip.Prefix
	for lan := range strings.FieldsSeq(lans) {
		prefixes = append(prefixes, netip.MustParsePrefix(lan))
	}
	h.version = versionOf(prefixes[0])
	h.write("proc/sys/"+h.version.Global, "0")
	h.save(saved)
	h.setNetwork(interfaces...)

	h.start(KeeperConfig{
		Root: h.root, Tunnel: "sheaf0", Log: slog.New(slog.NewTextHandler(&h.log, nil)),
		LANs: func() []netip.Prefix { return prefixes },
		Network: func() (*hostnet.Network, error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.reads++
			return h.network, nil
		},
	})
	return h
}

func (h *fakeHost) start(cfg KeeperConfig) {
	var ctx context.Context
	ctx, h.stop = context.WithCancel(h.t.Context())
	h.Keeper = NewKeeper(cfg)
	go h.Run(ctx)
	h.settle()
}

func (h *fakeHost) restart() {
	h.stop()
	synctest.Wait()
	h.start(h.cfg)
}

func (h *fakeHost) write(path, text string) {
	path = filepath.Join(h.root, path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		h.t.Fatal(err)
	}
}

func (h *fakeHost) save(interfaces string) {
	var text strings.Builder
	for word := range strings.FieldsSeq("sheaf0 " + interfaces) {
		name, isOff := strings.CutSuffix(word, "=0")
		text.WriteString(h.version.Setting(name) + map[bool]string{true: "=0\n", false: "=1\n"}[isOff])
	}
	h.write(File, text.String())
}

// setNetwork takes each interface as its name, its addresses and default route, ">" with its bridge, and "+" with each
// further route. The names wg0 and tap0 are those of VPNs. New interfaces do not forward.
func (h *fakeHost) setNetwork(interfaces ...string) {
	n := new(hostnet.Network)
	for _, text := range interfaces {
		words := strings.Fields(text)
		i := hostnet.Interface{Name: words[0], IsUp: true, IsPointToPoint: words[0] == "wg0", IsTUN: words[0] == "tap0"}
		for _, word := range words[1:] {
			word, isOnward := strings.CutPrefix(word, "+")
			p, err := netip.ParsePrefix(word)
			if err != nil {
				i.Master = strings.TrimPrefix(word, ">")
				continue
			}
			n.Routes = append(n.Routes, hostnet.Entry{Prefix: p.Masked(), Interface: i.Name, IsOnward: isOnward || p.Bits() == 0})
			if !isOnward && p.Bits() > 0 {
				n.Addresses = append(n.Addresses, hostnet.Entry{Prefix: p, Interface: i.Name})
			}
		}
		n.Interfaces = append(n.Interfaces, i)
		if valueAt(settingPath(h.root, h.version.Setting(i.Name))) == "" {
			h.turnOff(i.Name)
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.network = n
}

func (h *fakeHost) turnOff(name string) { h.write("proc/sys/"+h.version.Setting(name), "0") }

func (h *fakeHost) isOn(name string) bool {
	return valueAt(settingPath(h.root, h.version.Setting(name))) == "1"
}

func (h *fakeHost) settle() {
	time.Sleep(settleTime + maxRest)
	synctest.Wait()
}

func (h *fakeHost) change(interfaces ...string) {
	h.setNetwork(interfaces...)
	h.HostChanged()
	h.settle()
}

func (h *fakeHost) wantOn(when, want string) {
	h.t.Helper()
	var on []string
	for _, i := range h.network.Interfaces {
		if h.isOn(i.Name) {
			on = append(on, i.Name)
		}
	}
	if !slices.Equal(on, strings.Fields(want)) {
		h.t.Errorf("%s: %q forward, want %q", when, on, want)
	}
}

func TestForwardingFollowsTheLANs(t *testing.T) {
	const (
		one, two     = "10.1.0.0/24", "10.1.0.0/24 10.2.0.0/24"
		wide, second = "10.1.0.0/16", "eth2 10.1.200.7/24"
		lease        = "wan 10.1.0.57/24 0.0.0.0/0"
		anyLAN, both = " sheaf0:lans", " sheaf0:lans sheaf0:uplink"
	)
	for name, c := range map[string]struct {
		saved, lans string
		interfaces  []string
		want        string
		hasFault    bool
	}{
		"renamed":                           {"eth0", one, []string{wan, eth1, "office 10.3.0.1/24"}, "eth1", false},
		"in a bridge":                       {"eth0", one, []string{wan, "eth0 >br0", "br0 10.1.0.1/24"}, "eth0 br0", false},
		"on another port":                   {"eth0" + anyLAN, one, []string{wan, "eth0", eth1}, "eth0 eth1", false},
		"connected later":                   {anyLAN, one, []string{wan, eth1}, "eth1", false},
		"a further segment":                 {"eth1" + anyLAN, wide, []string{wan, eth1, second}, "eth1", false},
		"a part, and no cable":              {"eth1" + anyLAN, wide, []string{wan, "eth1", second}, "eth1", true},
		"a part beside a successor":         {"eth0" + anyLAN, wide, []string{wan, eth1, second}, "", true},
		"two renamed segments":              {"lan0 lan1", wide, []string{wan, eth1, second}, "eth1 eth2", false},
		"two renamed LANs on one interface": {"eth0", two, []string{wan, eth1 + " 10.2.0.1/24"}, "eth1", false},
		"two interfaces have the LAN":       {anyLAN, one, []string{wan, eth1, "eth2 10.1.0.77/24"}, "", true},
		"a wider network":                   {"eth0" + anyLAN, one, []string{wan, "eth2 10.0.0.7/8"}, "", true},
		"a bridge for containers":           {"eth0" + anyLAN, one, []string{wan, "podman0 10.1.0.1/24"}, "", true},
		"a TAP device":                      {"eth0" + anyLAN, one, []string{wan, "tap0 10.1.0.1/24"}, "", true},
		"a route to a DNS server":           {"eth0" + anyLAN, one, []string{wan, "eth2 192.168.8.9/24 +10.1.0.53/32"}, "", true},
		"a route, and no cable":             {"eth1" + anyLAN, one, []string{wan, "eth1", "eth2 192.168.8.9/24 +" + one}, "eth1", true},
		"behind a router, renamed":          {"eth0", one, []string{wan, "eth2 192.168.8.9/24 +" + one}, "eth2", false},
		"a deleted line, and no cable":      {"eth2", two, []string{wan, eth1, "eth2"}, "eth2", false},
		"a deleted line, and no adapter":    {"eth2", two, []string{wan, eth1}, "", true},
		"a deleted line, and a bridge":      {"eth2", two, []string{wan, eth1, "eth2 >br0", "br0 10.2.0.1/24"}, "eth2 br0", false},
		"one server":                        {"eth0", "10.1.0.10/32", []string{wan, eth1}, "eth1", false},
		"IPv6":                              {"eth0", "fd01::/64", []string{"wan ::/0", "eth1 fd01::1/64"}, "eth1", false},
		"a deleted line":                    {"eth1", two, []string{wan, eth1, "eth2 10.2.0.1/24"}, "eth1", false},
		"the only line is deleted":          {"", one, []string{wan, eth1}, "", false},
		"an uplink's line is no gap":        {"wan", one, []string{wan, eth1}, "wan", false},
		"turned off":                        {"eth1 eth1=0" + anyLAN, two, []string{wan, eth1, "eth2 10.2.0.1/24"}, "eth2", false},
		"turned off and renamed":            {"eth0=0" + anyLAN, one, []string{wan, eth1}, "", false},
		"turned off and in a bridge":        {"eth0=0" + anyLAN, one, []string{wan, "eth0 >br0", "br0 10.1.0.1/24"}, "", false},
		"the tunnel is turned off":          {"sheaf0=0 eth0" + anyLAN, one, []string{wan, eth1}, "", false},
		"a lease beside the LAN":            {"eth0" + both, one, []string{lease, eth1}, "eth1", false},
		"a lease in a wide LAN":             {"eth0" + both, "10.0.0.0/8", []string{"wan 10.64.0.7/24 0.0.0.0/0", eth1}, "eth1", false},
		"a lease, and no cable":             {"eth1" + both, one, []string{lease, "eth1"}, "eth1", true},
		"a lease, and no adapter":           {"eth1" + anyLAN, one, []string{lease}, "", true},
		"a lease without a route":           {"eth1" + anyLAN, one, []string{"wan 10.1.0.57/24", eth1}, "eth1", false},
		"a VPN's network":                   {"eth1" + anyLAN, one, []string{wan, "eth1", "wg0 10.0.0.7/8"}, "eth1", true},
		"beside the router, renamed":        {"eth0" + both, one, []string{lease}, "wan", false},
		"beside the router, in a bond":      {"eth0", one, []string{"eth0 >bond0", "bond0 >wan", lease}, "eth0 wan", false},
		"behind the router, in a bridge":    {"eth0", one, []string{"eth0 >wan", wan}, "eth0 wan", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newFakeHost(t, c.saved, c.lans, c.interfaces...)
			h.wantOn(name, c.want)
			if faults := h.Faults(); (len(faults) > 0) != c.hasFault {
				t.Errorf("%s: got the faults %q, want any: %v", name, faults, c.hasFault)
			}
		})
	}
}

func TestFollowedInterfaceIsClosedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, "sheaf0:lans", "10.1.0.0/24", wan, eth1, "eth2")
		h.change(wan, "eth1", "eth2 10.1.0.1/24")
		h.wantOn("after a move", "eth2")

		h.save("sheaf0:lans eth2=0")
		h.Wake()
		h.settle()
		h.wantOn("with a line that turns it off", "")

		h.change(wan, eth1, "eth2")
		h.write("proc/sys/"+IPv4.Global, "1")
		h.change(wan, "eth1", "eth2")
		h.wantOn("after another program has turned on the global setting", "eth1")
	})
}

func TestUplinkIsClosedWhileItLacksItsRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, "sheaf0:lans", "10.1.0.0/24", "wan")
		h.setNetwork("wan 10.1.0.57/24")
		h.HostChanged()
		time.Sleep(settleTime / 2)
		h.wantOn("before the lease's route", "")

		h.change("wan 10.1.0.57/24 0.0.0.0/0")
		h.change("wan 10.1.0.57/24")
		h.wantOn("after a failover", "")

		h.change(wan, eth1)
		if faults := h.Faults(); len(faults) > 0 {
			t.Errorf("the faults %q outlast their cause", faults)
		}
	})
}

func TestKeeperContinuesAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, "sheaf0:lans", "10.1.0.0/24", wan, eth1)
		h.log.Reset()
		h.restart()
		h.wantOn("after a restart", "eth1")
		if h.log.Len() > 0 {
			t.Errorf("a restart changes the settings: %s", &h.log)
		}

		h.change(wan, eth1+" 0.0.0.0/0")
		h.wantOn("once the interface is an uplink", "")
		h.change(wan, eth1)
		h.restart()
		h.wantOn("after a restart during a failover", "")
	})
}

func TestUnusableRecordChangesNothing(t *testing.T) {
	const opened = `"opened":["net/ipv4/conf/wan/forwarding"]}`
	for text, want := range map[string]string{
		`{"version":1,` + opened:  "eth1",
		`{"version":2,` + opened:  "wan eth1",
		`{"version":1,"opened":[`: "wan eth1",
		`{"version":1,"opened":["net/ipv4/conf/eth1/../wan/forwarding"]}`: "wan eth1",
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newFakeHost(t, "eth1", "10.1.0.0/24", wan, eth1)
			h.write("proc/sys/"+IPv4.Setting("wan"), "1")
			h.write(RecordPath("", "sheaf0"), text)
			h.restart()
			h.wantOn(text, want)
		})
	}
}

func TestResetSettingsAreRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFakeHost(t, "eth1 sheaf0:lans", "fd01::/64 fd01:0:0:2::/64", "eth1 fd01::1/64", "eth2 fd01:0:0:2::1/64")
		h.turnOff("eth1")
		h.turnOff("eth2")
		h.Wake()
		synctest.Wait()
		h.wantOn("at once after a reset", "eth1 eth2")
		if h.reads != 1 {
			t.Errorf("an unchanged network was read %d times, want once", h.reads)
		}
	})
}

func TestKeeperDoesNotFightInABusyLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const duration = time.Minute
		h := newFakeHost(t, "eth1", "10.1.0.0/24", wan, eth1)
		rounds := 0
		for range duration / minRest {
			if h.isOn("eth1") {
				rounds++
				h.turnOff("eth1")
				h.Wake()
			}
			time.Sleep(minRest)
			synctest.Wait()
		}

		const least = int(duration / maxRest)
		if lines := strings.Count(h.log.String(), "\n"); rounds < least || rounds > 2*least || lines != 1 {
			t.Errorf("a minute's fight has %d rounds and %d log lines, want %d to %d and one", rounds, lines, least, 2*least)
		}
	})
}

func TestFirewallFaultsDescribeThePresent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		verdict := errors.New("chain drops")
		var lans []netip.Prefix
		h := &fakeHost{t: t, root: t.TempDir(), version: IPv4}
		h.write("proc/sys/"+IPv4.Setting("sheaf0"), "1")
		w := NewFirewallWatch(KeeperConfig{
			Root: h.root, Tunnel: "sheaf0", LANs: func() []netip.Prefix { return lans }, Log: slog.New(slog.NewTextHandler(&log, nil)),
		}, func(netip.Prefix) error { return verdict })
		go w.Run(t.Context())

		for _, n := range []int{maxFaults, maxFaults + 1} {
			lans = slices.Repeat([]netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}, n)
			w.Wake()
			synctest.Wait()
			if faults, lines := len(w.Faults()), strings.Count(log.String(), "\n"); faults != maxFaults || lines != maxFaults {
				t.Errorf("%d blocked LANs have %d faults and %d log lines, want %d of each", n, faults, lines, maxFaults)
			}
		}

		verdict = nil
		if faults := w.Faults(); len(faults) > 0 {
			t.Errorf("the faults %q outlast their cause", faults)
		}

		verdict = errors.New("chain drops")
		h.turnOff("sheaf0")
		w.Wake()
		synctest.Wait()
		if faults := w.Faults(); len(faults) > 0 {
			t.Errorf("a tunnel that does not forward has the faults %q", faults)
		}
	})
}
