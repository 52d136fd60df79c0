package hostsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"sheaf/engine/host/hostnet"
	"sheaf/internal/base/boundedfile"
	"sheaf/netstack/tun"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// This file chooses the addresses of the listener that a bridge's devices use.

const (
	// maxHostsFile leaves room for the lists with which some hosts block advertising.
	maxHostsFile = 16 << 20
	// maxLoopbackAddresses limits the listeners on loopback. The hosts file's first addresses get them.
	maxLoopbackAddresses = 16
)

// HasListener reports whether the installed recipe has a listener for the devices.
func (p *BridgePlan) HasListener() bool {
	return p.Previous.Address != "" && slices.ContainsFunc(p.config.Options, func(o mosquitto.Option) bool {
		return o.File == p.File && o.Name == "listener"
	})
}

// LostAddresses returns the addresses of the installed listener that the host does not have. Because of
// ip_nonlocal_bind, mosquitto starts without an error all the same. It returns none if the host's addresses are unknown.
func (p *BridgePlan) LostAddresses(n *hostnet.Network) (lost []netip.Addr) {
	if n == nil || len(n.Addresses) == 0 {
		return nil
	}
	for _, a := range p.Previous.Listen {
		isOwn := slices.ContainsFunc(n.Addresses, func(own hostnet.Entry) bool { return own.Prefix.Addr() == a })
		if !isOwn && !a.IsLoopback() {
			lost = append(lost, a)
		}
	}
	return lost
}

// LoopbackAddresses returns the loopback addresses that have a name on this host. Debian, for example, resolves the
// host's own name to 127.0.1.1.
func (h *Host) LoopbackAddresses() []netip.Addr {
	all := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	if h.Sysctl("net/ipv6/conf/lo/disable_ipv6") == "0" {
		all = append(all, netip.IPv6Loopback())
	}

	hosts, _ := boundedfile.Read(h.File("/etc/hosts"), maxHostsFile) // Without the file, localhost is the only name.
	for line := range strings.Lines(string(hosts)) {
		entry, _, _ := strings.Cut(line, "#")
		words := strings.Fields(entry)
		if len(words) < 2 {
			continue
		}
		a, _ := netip.ParseAddr(words[0])
		if a.Is4() && a.IsLoopback() && !slices.Contains(all, a) && len(all) < maxLoopbackAddresses {
			all = append(all, a)
		}
	}
	return all
}

// AddressesFor returns the addresses at which the devices of a LAN reach this host. If the LAN lies behind a router,
// those are the addresses of the interface that has a specific route to it, unless that is an uplink.
func (h *Host) AddressesFor(lan netip.Prefix) (all []netip.Addr) {
	for _, own := range h.lanAddresses(lan) {
		all = append(all, own.Addr())
	}
	if len(all) > 0 {
		return all
	}
	n := h.ReadNetwork()
	for _, own := range h.Attached {
		name := h.Interfaces[own.Addr()].Name
		leadsToLAN := func(r hostnet.Entry) bool { return r.Interface == name && r.IsSpecific() && r.Prefix.Overlaps(lan) }
		if own.Addr().Is4() == lan.Addr().Is4() && slices.ContainsFunc(n.Routes, leadsToLAN) && h.mayFaceDevices(n, own) {
			all = append(all, own.Addr())
		}
	}
	return all
}

// GuessLANAddresses returns the host's private addresses on the interfaces that may have devices.
func (h *Host) GuessLANAddresses() (all []netip.Addr) {
	n := h.ReadNetwork()
	for _, own := range h.Attached {
		if own.Addr().IsPrivate() && h.mayFaceDevices(n, own) {
			all = append(all, own.Addr())
		}
	}
	return all
}

// mayFaceDevices reports false for the address of an uplink, a modem, a tunnel or the host's containers.
func (h *Host) mayFaceDevices(n *hostnet.Network, own netip.Prefix) bool {
	i := h.Interfaces[own.Addr()]
	isUplink := slices.ContainsFunc(slices.Concat(n.Routes, n.OtherRoutes), func(r hostnet.Entry) bool {
		return !r.IsSpecific() && (r.Interface == i.Name || slices.Contains(r.Hops, i.Name))
	})
	return !isUplink && !i.IsPointToPoint && !own.IsSingleIP() && !tun.IsContainerBridge(i.Name)
}

// earlyStartSettings returns the settings without which mosquitto exits if a listener's address does not exist yet.
func (p *BridgePlan) earlyStartSettings(r mosquitto.Recipe) []setting {
	var at []netip.AddrPort
	for _, a := range r.Listen {
		if p.Setting.Port != 0 && !a.IsLoopback() {
			at = append(at, netip.AddrPortFrom(a, p.Setting.Port))
		}
	}
	return bindSettings(at)
}

// AllowEarlyStart lets mosquitto start before the LANs of a recipe's listener have their addresses, now and at boot.
func (p *BridgePlan) AllowEarlyStart(r mosquitto.Recipe) error {
	settings := p.earlyStartSettings(r)
	if len(settings) == 0 {
		return nil
	}
	err := p.host.saveSettings(SysctlFile, settings)
	for _, s := range settings {
		if p.host.Sysctl(s.name) != s.value {
			err = errors.Join(err, os.WriteFile(p.host.File("/proc/sys/"+s.name), []byte(s.value), 0o644))
		}
	}
	if err != nil {
		return fmt.Errorf("mosquitto cannot start before its LAN has an address, unless this host sets %s at boot: %w",
			display.List(settings), err)
	}
	return nil
}
