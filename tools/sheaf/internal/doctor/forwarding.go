package doctor

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/host/forwarding"
	"sheaf/engine/host/hostnet"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// A transit describes the traffic that this host must forward between the tunnel and other hosts.
// It depends on what the peers may reach on this side, and not on their own subnets.
type transit struct {
	v4, v6 bool
	lans   []netip.Prefix // lans lists the networks on this side that the configuration names.
	// servers lists those of the LANs that are named as single services.
	servers []netip.AddrPort
	// unknown is true if nothing says whether other hosts use the tunnel.
	unknown bool
}

func (t *transit) needed() bool { return t.v4 || t.v6 }

func (t *transit) addVersionOf(p netip.Prefix) {
	t.v4 = t.v4 || p.Addr().Is4()
	t.v6 = t.v6 || p.Addr().Is6()
}

// unnamedVersions returns a prefix of length 0 for each IP version that is forwarded without a known LAN.
func (t *transit) unnamedVersions() (all []netip.Prefix) {
	add := func(isForwarded bool, version netip.Prefix) {
		if isForwarded && !slices.ContainsFunc(t.lans, version.Overlaps) {
			all = append(all, version)
		}
	}
	add(t.v4, netip.PrefixFrom(netip.IPv4Unspecified(), 0))
	add(t.v6, netip.PrefixFrom(netip.IPv6Unspecified(), 0))
	return all
}

// transit works out what this host must forward.
func (d *doctor) transit() (t transit) {
	var note *configedit.JoinNote
	if invited, recorded := d.joinNote(); recorded {
		note = &invited
	}
	named := forwarding.NamedBy(d.cfg, d.cfg.Peers, note, d.isGatewayAddress)

	t.lans = named.LANs
	t.servers = named.Servers
	t.unknown = named.IsIncomplete
	for _, lan := range t.lans {
		t.addVersionOf(lan)
	}
	d.guessTransit(&t, named.Unrestricted)
	return t
}

// guessTransit covers the prefixes of the peers that may reach any network on this side. A tunnel to
// a whole subnet usually connects two LANs, and a host in several networks is usually a router.
func (d *doctor) guessTransit(t *transit, allowed []config.Prefix) {
	hasHostAddress := slices.ContainsFunc(d.tunnelAddresses(), config.Prefix.IsSingleIP)
	for _, a := range allowed {
		if d.isGatewayAddress(a.Prefix) || (hasHostAddress && a.IsSingleIP()) {
			continue
		}
		t.addVersionOf(a.Prefix)
	}
	t.unknown = t.unknown && !t.needed()
	if t.unknown && d.isMultihomed() {
		for _, a := range allowed {
			t.addVersionOf(a.Prefix)
		}
	}
}

// tunnelAddresses returns the addresses of the TUN interface. A gateway in userspace mode has none.
func (d *doctor) tunnelAddresses() []config.Prefix {
	if d.cfg.TUN == nil {
		return nil
	}
	return d.cfg.TUN.Address
}

// ownAddresses returns the host's addresses outside the tunnel, if they could be read.
func (d *doctor) ownAddresses() []hostnet.Entry {
	if d.net == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.net.Addresses), func(a hostnet.Entry) bool {
		return !a.Prefix.Addr().IsGlobalUnicast() || a.Interface == d.runningInterface()
	})
}

func (d *doctor) isMultihomed() bool {
	own := d.ownAddresses()
	return slices.ContainsFunc(own, func(a hostnet.Entry) bool { return a.Interface != own[0].Interface })
}

// isGatewayAddress reports whether p is an address of this host, or lies in the tunnel's own subnet.
func (d *doctor) isGatewayAddress(p netip.Prefix) bool {
	inTunnel := cidr.AnyCovers(config.List(d.tunnelAddresses()), p)
	own := slices.ContainsFunc(d.ownAddresses(), func(a hostnet.Entry) bool { return a.Prefix.Addr() == p.Addr() })
	return inTunnel || (own && p.IsSingleIP())
}

// belongsToGuests reports whether a prefix lies in a network of [vm], which the gateway
// serves without the host's kernel.
func (d *doctor) belongsToGuests(p netip.Prefix) bool {
	return d.cfg.VM != nil && config.CheckOutsideGuests(d.cfg.VM, p) != nil
}

// checkForwarding checks whether the host forwards packets between its network
// and the tunnel.
func (d *doctor) checkForwarding() {
	t := d.transit()
	_, hasJoined := d.joinNote()
	switch {
	case t.needed():
	case hasJoined && d.grant == nil: // Only the hub knows whether it has added a LAN since.
		d.skip(subjectForwarding,
			`not checked: the site had no LAN when it joined; if the hub has added one since, run "%s" here`,
			advice.Here("sheaf join --refresh"))
	case t.unknown:
		d.skip(subjectForwarding, "not checked: the configuration does not say whether other hosts use the tunnel")
	default:
		d.ok(subjectForwarding, "not needed: the tunnel was set up for no other host on this side")
	}
	if t.v4 {
		d.checkForwardingOf(forwarding.IPv4, t.lans)
	}
	if t.v6 {
		d.checkForwardingOf(forwarding.IPv6, t.lans)
	}
	for _, a := range d.tunnelAddresses() {
		if !a.Addr().Is6() {
			continue
		}
		for _, which := range []string{"all", "default"} {
			if name := "net.ipv6.conf." + which + ".disable_ipv6"; d.host.sysctl(name) == "1" {
				d.fail(subjectAddress, fixf("use only IPv4 addresses, or run: %s", d.asRoot("sysctl -w "+name+"=0")),
					"%v: IPv6 is off on this host: %s is 1", a.Prefix, name)
				return
			}
		}
	}
}

// checkForwardingOf checks that one IP version is forwarded, either globally or on each interface that needs it.
func (d *doctor) checkForwardingOf(v forwarding.Version, lans []netip.Prefix) {
	global := strings.ReplaceAll(v.Global, "/", ".")
	switch value := d.host.Sysctl(v.Global); value {
	case "0":
	case "":
		d.warn(subjectForwarding, plain("check that the kernel supports this IP version"),
			"%s does not exist on this host", global)
		return
	default:
		d.ok(subjectForwarding, "%s is %s", global, value)
		return
	}

	tunnel := cmp.Or(d.runningInterface(), d.cfg.TUN.Name)
	f := d.host.setup().PlanForwarding(d.net, v, tunnel, d.forwardedLANs(v, lans))
	if len(f.Off) > 0 {
		d.skip(subjectForwarding, "%v is not forwarded on %s, because a line in %s turns it off",
			v, strings.Join(f.Off, ", "), hostsetup.SysctlFile)
	}
	switch closed := f.Closed(); {
	case slices.Contains(f.Off, f.Interfaces[0]):
	case len(closed) > 0:
		var condition string
		if closed[0] != f.Interfaces[0] && slices.ContainsFunc(closed, d.isUplink) { // The set-up has left the uplink out.
			condition = "if the uplink's addresses overlap a LAN by accident, connect that LAN; " +
				"only if the devices are on the uplink, whose neighbours can then reach this host's other networks, "
		}
		d.warn(subjectForwarding, d.fixForLANs(fixForwarding(f, condition, closed...), lans...),
			"%s is 0, and forwarding is off on %s, so packets from other hosts are dropped", global, strings.Join(closed, ", "))
	case len(f.Unplaced) > 0:
		fix := plain("connect that LAN, and run doctor again")
		if f.Uplink != "" {
			fix = fixForwarding(f, "connect that LAN; only if it lies behind the default router, whose neighbours "+
				"can then reach this host's other networks, ", f.Uplink)
		}
		d.warn(subjectForwarding, fix, "this host forwards only on %s, and has no address or route in %s",
			strings.Join(f.Interfaces, ", "), display.List(f.Unplaced))
	case len(f.Doubtful) > 0:
		const condition = "if no devices or brokers are on the uplink, save its setting with the value 0; only if some are, "
		d.warn(subjectForwarding, fixForwarding(f, condition, f.Doubtful...),
			"forwarding is off on the uplink %s, which has the same part of a LAN as another interface, so packets from its hosts are dropped",
			strings.Join(f.Doubtful, ", "))
		d.checkUplinkForwarding(f, v)
	default:
		d.ok(subjectForwarding, "%v is forwarded on %s", v, strings.Join(f.Interfaces, ", "))
		d.checkUplinkForwarding(f, v)
	}
}

// checkUplinkForwarding checks the direct path to the adopted servers. A running gateway makes those connections itself,
// but while it is stopped the kernel must forward the replies that arrive on the uplink.
func (d *doctor) checkUplinkForwarding(f hostsetup.Forwarding, v forwarding.Version) {
	if !d.isRunning() {
		return
	}
	for i := range d.running.Steering {
		s := &d.running.Steering[i]
		server := hostPrefix(s.Server.Addr())
		uplink := d.fallbackRoute(server).Interface
		if v.Has(server) && len(d.steeredLANs(s)) > 0 && uplink != "" && !v.IsOn(d.host.Root, uplink) {
			d.warn(subjectForwarding,
				fixf("to let only replies in, run this now, and have this host run it at each boot: %s", f.ForwardReplies(uplink)),
				"while the gateway is stopped, the devices have no direct path to %v, because %s does not forward", s.Server, uplink)
			return
		}
	}
}

// fixForwarding returns the fix that makes some interfaces forward. Its words begin with condition.
func fixForwarding(f hostsetup.Forwarding, condition string, interfaces ...string) remedy {
	switch line, isSaved := f.Command(interfaces...); {
	case isSaved:
		return fixf("%srun: %s", condition, line)
	case f.NeedsFilter():
		return fixf("%srun this now, and have this host run it at each boot: %s", condition, line)
	default:
		return fixf("%srun this, and add the settings to %s so that they outlast a restart: %s",
			condition, hostsetup.SysctlFile, line)
	}
}

// forwardedLANs returns the named LANs of an IP version. If there are none, it guesses the networks that the operator
// already forwards, or else those beside the uplink, or else the uplink's own.
func (d *doctor) forwardedLANs(v forwarding.Version, named []netip.Prefix) []netip.Prefix {
	if slices.ContainsFunc(named, v.Has) {
		return named
	}
	for _, isLikely := range []func(iface string) bool{
		func(iface string) bool { return v.IsOn(d.host.Root, iface) },
		func(iface string) bool { return !d.isUplink(iface) },
		func(string) bool { return true },
	} {
		var lans []netip.Prefix
		for _, own := range d.ownAddresses() {
			if v.Has(own.Prefix) && isLikely(own.Interface) {
				lans = append(lans, own.Prefix.Masked())
			}
		}
		if len(lans) > 0 {
			return lans
		}
	}
	return nil
}
