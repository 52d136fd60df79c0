package doctor

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/host/hostnet"
	"sheaf/tools/sheaf/internal/base/display"
)

// This file finds what network managers have done to the gateway's interface.

const (
	// networkManagerState exists once NetworkManager has run since boot.
	networkManagerState = "/run/NetworkManager"
	// listProfiles prints a line such as sheaf0:yes:UUID for each profile in use. Its terse form is not translated.
	listProfiles = "nmcli -t -f DEVICE,AUTOCONNECT,UUID connection show --active"
)

// findLeftover returns a TUN interface that no program has open, and that has the name or an address of the stopped gateway.
// The result is "" if there is none.
func (d *doctor) findLeftover() string {
	if d.runningInterface() != "" {
		return ""
	}
	for i := range d.net.Interfaces {
		v := &d.net.Interfaces[i]
		hasAddress := slices.ContainsFunc(d.net.Addresses, func(a hostnet.Entry) bool {
			return a.Interface == v.Name && d.isTunnelAddress(a.Prefix.Addr())
		})
		if v.IsTUN && v.LacksCarrier && (v.Name == d.cfg.TUN.Name || hasAddress) {
			return v.Name
		}
	}
	return ""
}

// isTunnelAddress reports whether the configuration gives an address to the gateway's interface.
func (d *doctor) isTunnelAddress(a netip.Addr) bool {
	return slices.ContainsFunc(d.cfg.TUN.Address, func(p config.Prefix) bool { return p.Addr() == a })
}

// reportLeftover says how to remove the leftover interface.
func (d *doctor) reportLeftover(ctx context.Context) {
	if profile := d.savedProfile(ctx, d.leftover); profile != "" {
		d.fail(subjectInterface, d.fixSavedProfile(profile),
			"NetworkManager has created %s from a saved profile, so the gateway cannot start", d.leftover)
		return
	}
	d.fail(subjectInterface, fixf("if a network manager creates it at boot, delete its profile there; to remove it now, run: %s",
		d.asRoot("ip link del "+display.ShellQuote(d.leftover))),
		"%s already exists without a gateway, so the gateway cannot start", d.leftover)
}

// checkSavedProfile warns if NetworkManager will create the running gateway's interface at the next boot.
func (d *doctor) checkSavedProfile(ctx context.Context) {
	if profile := d.savedProfile(ctx, d.runningInterface()); profile != "" {
		d.caution(subjectInterface, d.fixSavedProfile(profile),
			"NetworkManager has saved a profile for %s, which can keep the gateway from starting after a reboot",
			d.runningInterface())
	}
}

// savedProfile returns the UUID of the profile from which NetworkManager creates an interface by itself, or "".
// The profile that it merely derives from another program's interface does not connect automatically.
func (d *doctor) savedProfile(ctx context.Context, iface string) string {
	if !d.host.Has(networkManagerState) {
		return ""
	}
	for line := range strings.Lines(d.host.Query(ctx, listProfiles)) {
		if uuid, ok := strings.CutPrefix(line, iface+":yes:"); ok {
			return strings.TrimSpace(uuid)
		}
	}
	return ""
}

func (d *doctor) fixSavedProfile(uuid string) remedy {
	return fixf(`make NetworkManager ignore the interface, as "Network managers" in docs/reference/routing.md explains, and run: %s`,
		d.asRoot("nmcli connection delete uuid "+display.ShellQuote(uuid)))
}

// checkForeignAddresses warns of other programs' addresses on the running gateway's interface. The host's own connections
// can take such an address as their source, and the peer does not accept it.
func (d *doctor) checkForeignAddresses() {
	iface := d.runningInterface()
	hasOwnIPv4 := false
	for _, e := range d.net.Addresses {
		a := e.Prefix.Addr()
		// The slim build adds an address of an IP version that the configuration lacks.
		competes := slices.ContainsFunc(d.cfg.TUN.Address, func(p config.Prefix) bool { return p.Addr().Is4() == a.Is4() })
		fix := fixf("make the program that has added it, such as dhcpcd, ignore the interface, and run: %s",
			d.asRoot("ip address del "+e.Prefix.String()+" dev "+display.ShellQuote(iface)))

		switch {
		case e.Interface != iface || !competes || (a.Is6() && a.IsLinkLocalUnicast()):
		case d.isTunnelAddress(a) || slices.Contains(d.running.Addresses, a):
			hasOwnIPv4 = hasOwnIPv4 || a.Is4()
		case a.Is4() && !hasOwnIPv4 && a.IsGlobalUnicast(): // The kernel lists the addresses in its order of preference.
			d.warn(subjectSource, fix, "%s has the foreign address %v, which this host uses instead of its tunnel address",
				iface, a)
		default:
			d.caution(subjectSource, fix, "%s has the foreign address %v, which this host may use instead of its tunnel address",
				iface, a)
		}
	}
}
