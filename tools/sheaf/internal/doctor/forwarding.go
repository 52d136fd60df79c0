package doctor

import (
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
	"sheaf/internal/store/setkeys"
	"sheaf/tools/sheaf/internal/base/machine"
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
	peers := d.cfg.Peers
	if d.cfg.Enrol != nil { // This peer stands for the sites that have yet to join.
		peers = append(slices.Clone(peers), engine.Peer{Reach: d.cfg.Enrol.Reach})
	}
	invited, recorded := d.joinNote()
	var unrestricted []engine.Prefix
	servers := map[netip.AddrPort]bool{}
	for _, p := range peers {
		reach, _ := config.ParseReach(setkeys.AccessOf(d.cfg, p.Site).Reach(p.Reach)) // The configuration is valid.
		destinations := reach.Prefixes
		for _, s := range reach.Services {
			if !terminates(d.cfg, s) {
				destinations = append(destinations, hostPrefix(s.Addr()))
				servers[s] = true
			}
		}
		if reach.Local && recorded {
			destinations = append(destinations, invited.LANs...)
		} else if reach.Local {
			unrestricted = append(unrestricted, p.Allowed...)
			t.unknown = true
		}
		for _, lan := range destinations {
			if !slices.Contains(t.lans, lan) && !d.isGatewayAddress(lan) && !d.belongsToGuests(lan) {
				t.lans = append(t.lans, lan)
				t.addVersionOf(lan)
			}
		}
	}
	t.servers = slices.SortedFunc(maps.Keys(servers), netip.AddrPort.Compare)
	d.guessTransit(&t, unrestricted)
	return t
}

// guessTransit covers the prefixes of the peers that may reach any network on this side. A tunnel to
// a whole subnet usually connects two LANs, and a host in several networks is usually a router.
func (d *doctor) guessTransit(t *transit, allowed []engine.Prefix) {
	hasHostAddress := slices.ContainsFunc(d.tunnelAddresses(), engine.Prefix.IsSingleIP)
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
func (d *doctor) tunnelAddresses() []engine.Prefix {
	if d.cfg.TUN == nil {
		return nil
	}
	return d.cfg.TUN.Address
}

// ownAddresses returns the host's addresses outside the tunnel, if they could be read.
func (d *doctor) ownAddresses() []machine.Entry {
	if d.net == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.net.Addresses), func(a machine.Entry) bool {
		return !a.Prefix.Addr().IsGlobalUnicast() || a.Interface == d.runningInterface()
	})
}

func (d *doctor) isMultihomed() bool {
	own := d.ownAddresses()
	return slices.ContainsFunc(own, func(a machine.Entry) bool { return a.Interface != own[0].Interface })
}

// isGatewayAddress reports whether p is an address of this host, or lies in the tunnel's own subnet.
func (d *doctor) isGatewayAddress(p netip.Prefix) bool {
	inTunnel := cidr.AnyCovers(config.List(d.tunnelAddresses()), p)
	own := slices.ContainsFunc(d.ownAddresses(), func(a machine.Entry) bool { return a.Prefix.Addr() == p.Addr() })
	return inTunnel || (own && p.IsSingleIP())
}

// belongsToGuests reports whether a prefix lies in a network of [vm], which the gateway
// serves without the host's kernel.
func (d *doctor) belongsToGuests(p netip.Prefix) bool {
	return d.cfg.VM != nil && config.CheckOutsideGuests(d.cfg.VM, p) != nil
}

// terminates reports whether the gateway itself accepts the connections to a server.
func terminates(cfg *engine.Config, server netip.AddrPort) bool {
	var servers []string
	for _, t := range cfg.TLS {
		if t.Certificate != "" {
			servers = append(servers, t.Servers...)
		}
	}
	for _, u := range cfg.Upstreams {
		servers = append(servers, u.Servers...)
	}
	return slices.ContainsFunc(servers, func(text string) bool {
		s, _ := netip.ParseAddrPort(text)
		return s == server
	})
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
	check := func(name, first string) {
		switch value := d.host.sysctl(name); value {
		case "":
			d.warn(subjectForwarding, plain("check that the kernel supports this IP version"),
				"%s does not exist on this host", name)
		case "0":
			fix := fixf("%srun this, and add the setting to %s to make it permanent: %s",
				first, hostsetup.SysctlFile, d.asRoot("sysctl -w "+name+"=1"))
			d.warn(subjectForwarding, d.fixForLANs(fix, t.lans...),
				"%s is 0: only local programs can use the tunnel; packets from other hosts are dropped", name)
		default:
			d.ok(subjectForwarding, "%s is %s", name, value)
		}
	}
	if t.v4 {
		check("net.ipv4.ip_forward", "")
	}
	if t.v6 {
		check("net.ipv6.conf.all.forwarding",
			"if the host relies on router advertisements, first set accept_ra to 2 on that interface; ")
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
