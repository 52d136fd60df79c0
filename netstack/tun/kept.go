//go:build linux

package tun

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/lifecycle"
)

// The kernel keeps an interface, with its addresses, routes and queue of packets, for as long as any descriptor of it
// exists. A gateway's next process can therefore continue the interface, and no packet takes another route meanwhile:
//
//  1. The old process calls [Interface.Detach], and passes the descriptor on.
//  2. The new process passes it to [Open] as Config.Kept. All routes and policy rules stay.
//  3. It adds its routes and steers its servers as on a new interface.
//  4. It calls [Interface.DropKeptRoutes] and [Interface.DropKeptSteering], which remove what it has not asked for.
//
// The routes that other programs have added to the interface stay.

// kept holds what the previous process has left in the kernel, until step 4. It is empty for a new interface.
type kept struct {
	// routes has the routes of the main table that this process has not installed. It is nil for a new interface.
	routes         map[routeKey]route
	steeringRoutes map[netip.Prefix]route
	steeringRules  []rule
}

// claim reports whether the kernel still has a route from the previous process, and then takes it over.
func (k *kept) claim(r route) bool {
	_, found := k.routes[r.key()]
	delete(k.routes, r.key())
	return found
}

// Detach is like [Interface.Close], but changes nothing on the host. It returns a descriptor for Config.Kept, which the
// caller owns. If that is closed unused, the interface goes as after a crash. After an error, the Interface is unchanged.
func (t *Interface) Detach() (*os.File, error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return nil, fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}

	fd, err := duplicate(t.device.File())
	if err != nil {
		return nil, err
	}

	t.events.Close()
	t.closing.Store(true)
	_ = t.release() // The copy works even if the original fails to close.
	return os.NewFile(uintptr(fd), t.name), nil
}

// duplicate returns a second descriptor for an interface. File.Fd could make both of them blocking.
func duplicate(f *os.File) (fd int, err error) {
	err = control(f, func(original int) (err error) {
		fd, err = unix.FcntlInt(uintptr(original), unix.F_DUPFD_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("TUN interface: copying its descriptor: %w", err)
	}
	return fd, nil
}

func control(f *os.File, use func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}

	var useErr error
	err = conn.Control(func(fd uintptr) { useErr = use(int(fd)) })
	return cmp.Or(err, useErr)
}

// findKept reports whether the interface of cfg.Kept can be continued, and then notes its index. Otherwise it closes
// cfg.Kept, which frees the interface's name and addresses.
func (t *Interface) findKept(cfg *Config) bool {
	if cfg.Kept == nil {
		return false
	}

	link := t.fittingLink(cfg)
	if link == nil {
		_ = cfg.Kept.Close() // If the interface stays, checkHost reports the conflict.
		return false
	}
	t.index = link.Attrs().Index
	return true
}

// fittingLink returns the interface of cfg.Kept. It returns nil if that is gone, or cannot be changed to match cfg.
func (t *Interface) fittingLink(cfg *Config) netlink.Link {
	var ifreq unix.Ifreq
	if control(cfg.Kept, func(fd int) error { return unix.IoctlIfreq(fd, unix.TUNGETIFF, &ifreq) }) != nil {
		return nil
	}

	hasName := ifreq.Name() == cfg.Name || (cfg.Name == tunName && isDefaultName(ifreq.Name()))
	hasOffload := ifreq.Uint16()&unix.IFF_VNET_HDR != 0
	if !hasName || hasOffload != cfg.Offload {
		return nil
	}

	link, err := t.handle.LinkByName(ifreq.Name())
	if err != nil {
		return nil
	}
	// The kernel cannot reorder addresses, and it removes all IPv4 routes together with the last IPv4 address.
	have, err := t.globalAddresses(link)
	if err != nil || firstIPv4(have) != firstIPv4(cfg.Addresses) {
		return nil
	}
	return link
}

// isDefaultName reports whether the kernel can have made a name from tunName.
func isDefaultName(name string) bool {
	var number uint
	_, err := fmt.Sscanf(name, tunName, &number)
	return err == nil && name == fmt.Sprintf(tunName, number)
}

// firstIPv4 returns the zero value if no address is one of IPv4.
func firstIPv4(addresses []netip.Prefix) netip.Prefix {
	for _, a := range addresses {
		if a.Addr().Is4() {
			return a
		}
	}
	return netip.Prefix{}
}

// globalAddresses lists an interface's addresses, without the link-local ones that other programs may have added.
func (t *Interface) globalAddresses(link netlink.Link) (all []netip.Prefix, err error) {
	var have []netlink.Addr
	for range listAttempts {
		if have, err = t.handle.AddrList(link, netlink.FAMILY_ALL); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("TUN interface %s: listing its addresses: %w", link.Attrs().Name, err)
	}

	for _, h := range have {
		a, err := netip.ParsePrefix(h.IPNet.String())
		if err == nil && (h.Scope < unix.RT_SCOPE_LINK || slices.Contains(t.addresses, a)) {
			all = append(all, a)
		}
	}
	return all, nil
}

// takeOver gives a kept interface the configured addresses, and notes its routes and rules.
func (t *Interface) takeOver() error {
	if err := t.handle.LinkSetUp(t.link); err != nil {
		return fmt.Errorf("TUN interface %s: setting it up: %w", t.name, err)
	}
	if err := t.replaceAddresses(); err != nil {
		return err
	}

	routes, err := t.kernel.list()
	if err != nil {
		return fmt.Errorf("TUN interface %s: %w", t.name, err)
	}
	rules, err := t.kernel.listRules()
	if err != nil {
		return fmt.Errorf("TUN interface %s: %w", t.name, err)
	}

	t.kept.steeringRules = slices.DeleteFunc(rules, func(r rule) bool { return !t.ownsSteeringRule(r) })
	t.kept.steeringRoutes = make(map[netip.Prefix]route)
	t.kept.routes = make(map[routeKey]route)
	// A route that is noted here is removed unless this process asks for it. Other programs' routes must stay, so only
	// routes of the form that a gateway installs are noted.
	for _, r := range routes {
		switch {
		case r.link != t.index || r.protocol != unix.RTPROT_STATIC:
		case r.table == t.steeringTable():
			t.kept.steeringRoutes[r.prefix] = r
		case r.table == unix.RT_TABLE_MAIN && r.extra == "":
			t.kept.routes[r.key()] = r
		}
	}
	return nil
}

// replaceAddresses removes the addresses that are no longer configured, and adds the new ones.
func (t *Interface) replaceAddresses() error {
	have, err := t.globalAddresses(t.link)
	if err != nil {
		return err
	}
	// The kernel removes the later IPv4 addresses of a subnet together with the first.
	for _, a := range slices.Backward(have) {
		if slices.Contains(t.addresses, a) {
			continue
		}
		if err := t.handle.AddrDel(t.link, netlinkAddress(a)); err != nil {
			return fmt.Errorf("TUN interface %s: removing address %s: %w", t.name, a, err)
		}
	}

	if have, err = t.globalAddresses(t.link); err != nil {
		return err
	}
	for _, a := range t.addresses {
		if slices.Contains(have, a) {
			continue
		}
		if err := t.addAddress(a); err != nil {
			return err
		}
	}
	return nil
}

// HasKeptRoute reports whether the previous process has left a route for p that this one has not installed or dropped.
func (t *Interface) HasKeptRoute(p netip.Prefix) bool {
	t.routing.Lock()
	defer t.routing.Unlock()
	_, found := t.kept.routes[t.route(KernelPrefixes(p)[0]).key()]
	return found
}

// DropKeptRoutes removes the previous process's routes that this one has not installed, and its bypass. It does nothing
// on a new interface, or when it is called again.
func (t *Interface) DropKeptRoutes() (all error) {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	if t.kept.routes == nil {
		return nil
	}

	// The kernel takes the IPv4 metric 0 for any metric, but it removes the best route first, which is then the old one.
	for _, r := range t.kept.routes {
		all = errors.Join(all, t.dropRoute(r))
	}
	t.kept.routes = nil

	t.exempt.inUse.Store(true) // The kernel may have the previous process's rules.
	t.updateBypass()
	return all
}

// DropKeptSteering removes the previous process's rules and routes for steered servers, except those that
// [Interface.Steer] and [Interface.Spare] have asked for again. Until then, those methods remove none of them.
// It does nothing on a new interface, or when it is called again.
func (t *Interface) DropKeptSteering() error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}
	if len(t.kept.steeringRules) == 0 && len(t.kept.steeringRoutes) == 0 {
		return nil
	}

	maps.Copy(t.kept.steeringRoutes, t.steeringRoutes)
	t.steeringRoutes = t.kept.steeringRoutes
	t.kept.steeringRoutes = nil
	t.kept.steeringRules = nil

	err := t.applySteering()
	if err != nil {
		lifecycle.Signal(t.failed)
	}
	return err
}
