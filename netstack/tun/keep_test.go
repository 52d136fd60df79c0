//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/netstack/internal/nettest"
)

// ipCommand runs ip(8) commands in the test's network namespace, which a child process inherits from the calling
// thread.
func ipCommand(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v\n%s", line, err, out)
		}
	}
}

// keep runs Keep for the length of the test and returns its reports.
func keep(t *testing.T, d *Interface) <-chan Repair {
	t.Helper()
	reports, done := make(chan Repair, 100), make(chan struct{})
	go func() {
		defer close(done)
		d.Keep(func(r Repair) { reports <- r })
	}()
	t.Cleanup(func() {
		d.Close()
		<-done
	})
	return reports
}

// awaitNoFaults waits until the interface has no faults.
func awaitNoFaults(t *testing.T, d *Interface, limit time.Duration) {
	t.Helper()
	for deadline := time.Now().Add(limit); ; time.Sleep(5 * time.Millisecond) {
		faults, err := d.Faults()
		if err == nil && len(faults) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %v, %v", limit, faults, err)
		}
	}
}

func TestKeep(t *testing.T) {
	for _, tt := range []struct {
		damage []string
		gone   string // text expected in at least one fault
	}{
		{[]string{"link set sheaf0 down"}, "the interface is down; address fd99::1/64 is missing; route 10.2.0.0/24 is missing; route fd02::/64 is missing"},
		{[]string{"link set sheaf0 down", "link set sheaf0 up"}, "address fd99::1/64 is missing; route 10.2.0.0/24 is missing; route fd02::/64 is missing"},
		{[]string{"route flush dev sheaf0"}, "route 10.99.0.0/24 is missing; route 10.2.0.0/24 is missing"},
		{[]string{"-6 route flush dev sheaf0"}, "route fd99::/64 is missing; route fd02::/64 is missing"},
		{[]string{"addr flush dev sheaf0"}, "address 10.99.0.1/24 is missing; address fd99::1/64 is missing; route 10.2.0.0/24 is missing"},
		{[]string{"addr del fd99::1/64 dev sheaf0"}, "address fd99::1/64 is missing"},
		{[]string{"route del 10.2.0.0/24"}, "route 10.2.0.0/24 is missing"},
	} {
		t.Run(strings.Join(tt.damage, ", "), func(t *testing.T) {
			nettest.NoLeaks(t)
			nettest.EnterNamespace(t)
			d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64")})
			for _, p := range nettest.Prefixes("10.2.0.0/24", "fd02::/64") {
				if err := d.AddRoute(p); err != nil {
					t.Fatal(err)
				}
			}
			ipCommand(t, tt.damage...)
			faults, err := d.Faults()
			var gone []string
			for _, f := range faults {
				gone = append(gone, f.What)
			}
			if got := strings.Join(gone, "; "); got != tt.gone || err != nil {
				t.Errorf("faults %s, %v\nwant   %s", got, err, tt.gone)
			}
			reports := keep(t, d) // Keep first repairs the damage done before it started.
			awaitNoFaults(t, d, nettest.HangGuard)
			ipCommand(t, tt.damage...)
			awaitNoFaults(t, d, nettest.HangGuard)
			for range 2 {
				if r := <-reports; r.Err != nil || len(r.Mended) == 0 || r.Pause < firstPause {
					t.Errorf("the report is %+v, want a repair without an error, and a pause of at least %v", r, firstPause)
				}
			}
			link, err := netlink.LinkByName("sheaf0")
			if err != nil {
				t.Fatal(err)
			}
			if got := kernelRoutes(t, link); got != "10.2.0.0/24 10.99.0.0/24 fd02::/64 fd99::/64" {
				t.Errorf("the kernel's routes: %s", got)
			}
		})
	}
}

// Faults that the interface cannot repair are reported and left alone.
func TestKeepLeaves(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	openTestTUN(t, Config{Name: "other", Addresses: nettest.Prefixes("10.5.0.1/24")})
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24")})
	for _, p := range nettest.Prefixes("10.2.0.0/24", "10.3.0.0/24", "fd02::/64") {
		if err := d.AddRoute(p); err != nil {
			t.Fatal(err)
		}
	}
	reports := keep(t, d)
	ipCommand(t, "route add 10.2.0.128/25 dev other", "route replace 10.3.0.0/24 dev other", "route add fd02::/64 dev other metric 2000")
	r := <-reports
	if len(r.Mended) != 0 || !errors.Is(r.Err, unix.EEXIST) || !strings.Contains(r.Err.Error(), "route 10.3.0.0/24") {
		t.Errorf("the report is %+v, want no repair, and EEXIST for the route 10.3.0.0/24", r)
	}
	faults, err := d.Faults()
	var got []string
	for _, f := range faults {
		got = append(got, fmt.Sprintf("%v: %s", f.Route, f.What))
	}
	want := []string{
		"10.2.0.0/24: " + (&OverlapError{netip.MustParsePrefix("10.2.0.0/24"), netip.MustParsePrefix("10.2.0.128/25"), "other", true, 0}).Error(),
		"10.3.0.0/24: route 10.3.0.0/24 is missing",
		"10.3.0.0/24: " + (&OverlapError{netip.MustParsePrefix("10.3.0.0/24"), netip.MustParsePrefix("10.3.0.0/24"), "other", true, 0}).Error(),
	}
	if fmt.Sprint(got) != fmt.Sprint(want) || err != nil {
		t.Errorf("faults %q, %v\nwant   %q", got, err, want)
	}
	ipCommand(t, "route del 10.3.0.0/24 dev other", "route del 10.2.0.128/25 dev other")
	awaitNoFaults(t, d, nettest.HangGuard)
}

// Read fails if the interface is removed or moved to another namespace.
func TestKeepGone(t *testing.T) {
	for _, how := range []string{"link del sheaf0", "link set sheaf0 netns "} {
		t.Run(how, func(t *testing.T) {
			nettest.NoLeaks(t)
			nettest.EnterNamespace(t)
			d := openTestTUN(t, Config{Name: "sheaf0"})
			if strings.HasSuffix(how, "netns ") {
				elsewhere := exec.Command("sleep", "60")
				elsewhere.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
				if err := elsewhere.Start(); err != nil {
					t.Fatal(err)
				}
				defer elsewhere.Wait()
				defer elsewhere.Process.Kill()
				how += strconv.Itoa(elsewhere.Process.Pid)
			}
			reports := keep(t, d)
			read := make(chan error, 1)
			go func() {
				bufs, sizes := nettest.Buffers(d)
				for {
					if _, err := d.Read(bufs, sizes); err != nil {
						read <- err
						return
					}
				}
			}()
			ipCommand(t, how)
			if err := <-read; !errors.Is(err, ErrGone) {
				t.Errorf("Read: %v", err)
			}
			select {
			case r := <-reports:
				if !errors.Is(r.Err, ErrGone) {
					t.Errorf("the report is %+v, want ErrGone", r)
				}
			case <-time.After(nettest.HangGuard):
				t.Error("no report")
			}
		})
	}
}

func TestRemovalDuringARepairIsReportedAsSuch(t *testing.T) {
	nettest.EnterNamespace(t)
	d := openTestTUN(t, Config{Name: "sheaf0"})
	ipCommand(t, "link set sheaf0 down")
	faults, err := d.Faults()
	if len(faults) != 1 || err != nil {
		t.Fatalf("faults %+v, %v", faults, err)
	}
	ipCommand(t, "link del sheaf0")
	if repaired, err := d.repair(faults, nil); len(repaired) > 0 || !errors.Is(err, ErrGone) {
		t.Errorf("repaired %+v, %v", repaired, err)
	}
}

// Lost netlink messages count as a change, because they may have reported damage.
func TestKeepLosesNothing(t *testing.T) {
	nettest.NoLeaks(t)
	nettest.EnterNamespace(t)
	openTestTUN(t, Config{Name: "other", Addresses: nettest.Prefixes("10.5.0.1/24")})
	d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24")})
	changed := make(chan struct{}, 1)
	go watchNetlink(d.events, changed, d.concerns)
	for drained := false; !drained; {
		select {
		case <-changed:
		case <-time.After(200 * time.Millisecond):
			drained = true
		}
	}
	d.Close()
	if _, ok := <-changed; ok {
		t.Fatal("a message about another device counted")
	}

	d = openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24")})
	for {
		if messages, _, err := d.events.Receive(); err != nil || len(messages) > 0 && messages[0].Header.Type == unix.RTM_NEWROUTE {
			break
		}
	}
	if err := d.events.SetReceiveBufferSize(2048, false); err != nil {
		t.Fatal(err)
	}
	for i := range 200 {
		ipCommandFast(t, i)
	}
	changed = make(chan struct{}, 1)
	go watchNetlink(d.events, changed, d.concerns)
	select {
	case _, ok := <-changed:
		if !ok {
			t.Error("it ended")
		}
	case <-time.After(nettest.HangGuard):
		t.Error("what was lost does not count")
	}
	d.Close()
	for range changed { // Wait until the channel is closed.
	}
}

// ipCommandFast adds a route through the interface "other", without starting a process.
func ipCommandFast(t *testing.T, i int) {
	t.Helper()
	link, err := netlink.LinkByName("other")
	if err == nil {
		err = netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: &net.IPNet{IP: net.IP{10, 77, byte(i), 0}, Mask: net.CIDRMask(24, 32)}})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestBackoff(t *testing.T) {
	var p backoff
	now := time.Unix(1000, 0)
	if got := p.delay(now); got != settle {
		t.Errorf("the first repair after %v", got)
	}
	var waits []time.Duration
	for range 10 { // Another program undoes each repair immediately.
		p.repaired(now)
		d := p.delay(now)
		waits = append(waits, d)
		now = now.Add(d)
	}
	if got := fmt.Sprint(waits); got != "[250ms 500ms 1s 2s 4s 8s 16s 30s 30s 30s]" {
		t.Errorf("pauses %s", got)
	}
	p.repaired(now)
	if got := p.delay(now.Add(20 * time.Second)); got != 10*time.Second {
		t.Errorf("after 20 s: %v", got)
	}
	if got := p.delay(now.Add(keepQuiet)); got != settle || p.pause != lastPause {
		t.Errorf("after a minute: %v, %v", got, p.pause)
	}
	if got := p.delay(now.Add(keepQuiet + 1)); got != settle || p.pause != 0 {
		t.Errorf("after more than a minute: %v, %v", got, p.pause)
	}
}

// In standby mode, the host may keep a route for the same prefix only if it has lower precedence.
func TestStandby(t *testing.T) {
	for _, c := range []struct {
		prefix, old string
		metric      uint32
		ok          bool
	}{
		{"10.2.0.0/24", "", 0, true},
		{"10.2.0.0/24", "metric 7", 7, true},
		{"10.2.0.0/24", "metric 7", 8, false},
		{"10.2.0.0/24", "metric 7 proto kernel", 0, false},
		{"fd02::/64", "", 0, true},
		{"fd02::/64", "metric 7", 6, true},
		{"fd02::/64", "metric 7", 7, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			nettest.EnterNamespace(t)
			openTestTUN(t, Config{Name: "other"})
			ipCommand(t, "route add "+c.prefix+" dev other "+c.old)
			d := openTestTUN(t, Config{Standby: true, Metric: c.metric})
			p := netip.MustParsePrefix(c.prefix)
			if err := d.AddRoute(p); (err == nil) != c.ok {
				t.Fatal(err)
			} else if err != nil {
				return
			}
			carries := func(want string, err error) {
				t.Helper()
				_, restored := d.Restore()
				faults, _ := d.Faults()
				routes, got := d.handle.RouteGet(p.Addr().Next().AsSlice())
				if err := errors.Join(err, restored, got); err != nil || len(faults) > 0 || d.deviceName(routes[0].LinkIndex) != want {
					t.Fatalf("not by %s: %v, faults %v, %v", want, routes, faults, err)
				}
			}
			carries("other", nil)
			carries(d.Name(), d.Select(netip.Prefix.IsValid))
			ipCommand(t, "route del "+c.prefix+" dev "+d.Name())
			carries(d.Name(), nil)
			carries("other", d.Select(func(netip.Prefix) bool { return false }))
			carries("other", d.DelRoute(p))
			carries("other", d.Select(netip.Prefix.IsValid))
		})
	}
}
