//go:build linux

package tun

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/boundedfile"
)

// checkAddresses fails if another interface uses one of the addresses or a part of its subnet.
func (t *Interface) checkAddresses() error {
	have, err := t.handle.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return fmt.Errorf("TUN interface: listing the host's addresses: %w", err)
	}
	if _, err := t.host.reload(); err != nil {
		return fmt.Errorf("TUN interface: %w", err)
	}

	for _, a := range t.addresses {
		if a.Addr().Is6() && isIPv6Disabled() {
			return fmt.Errorf("TUN interface: address %s: %w on this host: %s", a, ErrNoIPv6, enableIPv6)
		}

		for i := range have {
			if ip, ok := netip.AddrFromSlice(have[i].IP); ok && ip.Unmap() == a.Addr() && have[i].LinkIndex != t.index {
				return fmt.Errorf("TUN interface: address %s: %w by interface %s: %s",
					a, ErrInUse, t.deviceName(have[i].LinkIndex), t.fixForAddressOn(have[i].LinkIndex))
			}
		}

		for r := range t.host.within(a.Masked()) {
			// Other routes inside the subnet are no conflict. A routing daemon may have learnt the tunnel
			// addresses of sites from another hub.
			takesSubnet := r.prefix == a.Masked() && !r.isSpare()
			if takesSubnet || r.isConnected() {
				return fmt.Errorf("TUN interface: address %s: %w",
					a, &OverlapError{Prefix: a.Masked(), Other: r.prefix, Device: t.deviceName(r.link)})
			}
		}
	}
	return nil
}

// fixForAddressOn says what to do if another interface has one of the addresses. A TUN interface has a carrier only while
// a program has it open, so one without is probably a network manager's copy of the gateway's own.
func (t *Interface) fixForAddressOn(index int) string {
	link, err := t.handle.LinkByIndex(index)
	if err == nil && link.Type() == "tuntap" && link.Attrs().RawFlags&unix.IFF_LOWER_UP == 0 {
		return "choose an unused address, or remove that interface, which a network manager may have created"
	}
	return "choose an unused address"
}

const enableIPv6 = "set the sysctl net.ipv6.conf.all.disable_ipv6 to 0, or use only IPv4 addresses"

// isIPv6Disabled reports whether new interfaces are known to have no IPv6.
func isIPv6Disabled() bool {
	b, _ := boundedfile.Read("/proc/sys/net/ipv6/conf/default/disable_ipv6", 16)
	return string(b) == "1\n"
}

// subnet is the route that the kernel makes for an address.
func (t *Interface) subnet(a netip.Prefix) route {
	r := t.route(a.Masked())
	r.protocol = unix.RTPROT_KERNEL
	if a.Addr().Is4() {
		r.metric = 0
		r.extra = string(appendAttribute(nil, unix.RTA_PREFSRC, a.Addr().AsSlice()))
	} else {
		r.metric = 256 // IP6_RT_PRIO_ADDRCONF
	}
	return r
}

// AddLocalAddress gives the interface an address for sockets that bind to it. The host does not prefer it as the source
// of other connections. [Interface.Keep] restores it.
func (t *Interface) AddLocalAddress(a netip.Addr) error {
	t.routing.Lock()
	defer t.routing.Unlock()
	if t.closed {
		return fmt.Errorf("TUN interface %s: %w", t.name, os.ErrClosed)
	}

	if err := t.addLocalAddress(a); err != nil {
		return err
	}
	t.locals = append(t.locals, a)
	return nil
}

// addLocalAddress limits an IPv4 address to the host, and deprecates an IPv6 address (RFC 6724 section 5, rule 3).
func (t *Interface) addLocalAddress(a netip.Addr) error {
	p := netip.PrefixFrom(a, a.BitLen())
	address := netlinkAddress(p)
	if a.Is4() {
		address.Scope = unix.RT_SCOPE_HOST
	} else {
		address.ValidLft = math.MaxInt32
		address.PreferedLft = 0
	}
	return t.putAddress(p, address)
}

// addAddresses assigns the configured addresses of one IP version.
func (t *Interface) addAddresses(hasVersion func(netip.Addr) bool) error {
	for _, a := range t.addresses {
		if !hasVersion(a.Addr()) {
			continue
		}
		if err := t.addAddress(a); err != nil {
			return err
		}
	}
	return nil
}

func (t *Interface) addAddress(a netip.Prefix) error { return t.putAddress(a, netlinkAddress(a)) }

func netlinkAddress(a netip.Prefix) *netlink.Addr {
	address := &netlink.Addr{IPNet: &net.IPNet{IP: a.Addr().AsSlice(), Mask: net.CIDRMask(a.Bits(), a.Addr().BitLen())}}
	if a.Addr().Is6() {
		address.Flags = unix.IFA_F_NODAD // The link has no other host, so the address is usable at once.
	}
	return address
}

func (t *Interface) putAddress(a netip.Prefix, address *netlink.Addr) error {
	err := t.handle.AddrAdd(t.link, address)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EEXIST):
		return fmt.Errorf("TUN interface %s: address %s: %w: choose an unused address", t.name, a, ErrInUse)
	case a.Addr().Is6() && (errors.Is(err, unix.EACCES) || errors.Is(err, unix.EOPNOTSUPP)):
		return fmt.Errorf("TUN interface %s: address %s: %w on this host (%w): %s",
			t.name, a, ErrNoIPv6, err, enableIPv6)
	case errors.Is(err, unix.EPERM):
		return errNotPermitted(fmt.Sprintf("TUN interface %s: address %s", t.name, a), err)
	}
	return fmt.Errorf("TUN interface %s: address %s: %w", t.name, a, err)
}

// deviceName returns the name of a device for a message.
func (t *Interface) deviceName(index int) string {
	if index == 0 {
		return ""
	}
	link, err := t.handle.LinkByIndex(index)
	if err != nil {
		return fmt.Sprintf("number %d", index)
	}
	return link.Attrs().Name
}
