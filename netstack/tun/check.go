//go:build linux

package tun

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Check returns the error that opening an interface and adding the planned routes would, without
// changing the host. It warns of more specific routes that would divert packets. Missing
// permissions are checked last, so ErrPermission means that everything else is valid.
func Check(cfg Config, plan Plan) (warnings []error, err error) {
	t, err := newInterface(&cfg)
	if err != nil {
		return nil, err
	}
	defer t.Close()

	// With the old interface's index, its name, addresses and routes do not count as conflicts.
	if plan.Replaces != "" {
		if old, err := t.handle.LinkByName(plan.Replaces); err == nil {
			t.index = old.Attrs().Index
		}
	}
	if err := t.checkHost(cfg.Name); err != nil {
		return nil, err
	}

	for i, p := range slices.Concat(plan.Routes, plan.Optional) {
		if err := t.checkRoute(p); err != nil && i < len(plan.Routes) {
			return nil, err
		} else if err != nil {
			warnings = append(warnings, err)
		} else if other, found := t.host.diversion(p); found {
			warnings = append(warnings, t.overlapError(p, other))
		}
	}

	fd, err := openClone()
	if err != nil {
		return warnings, err
	}
	unix.Close(fd)

	// The kernel checks the capability before it looks for the route, which cannot exist.
	if t.kernel.remove(route{
		prefix:   netip.PrefixFrom(netip.IPv4Unspecified(), 32),
		table:    bypassTables,
		protocol: fallbackProtocol,
	}) == unix.EPERM {
		return warnings, errNotPermitted("TUN interface", unix.EPERM)
	}
	return warnings, nil
}

// checkHost returns the reason why the host cannot have the interface, if there is one.
func (t *Interface) checkHost(name string) error {
	if link, err := t.handle.LinkByName(name); err == nil && link.Attrs().Index != t.index {
		return errNameInUse(name)
	}
	return t.checkAddresses()
}
