package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/cidr"
	"sheaf/netstack"
	"sheaf/tools/sheaf/internal/base/display"
)

// checkAdoption examines the paths to adopted servers, at this site and at this hub's sites.
func (d *doctor) checkAdoption(ctx context.Context) {
	d.checkSteering(ctx)
	d.checkSiteFirewalls()
	d.checkDirectReplies()
}

// checkDirectReplies warns of the sites' public subnets that have no map. This host routes its packets for them
// into the tunnel, so an adopted server here cannot answer their direct connections.
func (d *doctor) checkDirectReplies() {
	servers := d.adoptedOnHost()
	for i := range d.cfg.Peers {
		p := &d.cfg.Peers[i]
		for _, subnet := range config.List(p.Allowed) {
			j := slices.IndexFunc(servers, func(s netip.AddrPort) bool { return s.Addr().Is4() == subnet.Addr().Is4() })
			if j < 0 || p.Endpoint != "" || isMapped(p, subnet) || !cidr.IsPublic(subnet.Addr()) {
				continue
			}
			arguments := fmt.Sprint(display.ShellQuote(p.Name), " ", subnet)
			add := fmt.Sprintf("peer add-subnet %s --map %v", arguments, cidr.MapRange(subnet))
			d.caution(subjectAdoption, fixf("add a map (%s): %s && %s",
				cidr.MapCaution, command("peer remove-subnet "+arguments), command(add)),
				"unless %s has NAT, its devices in %v cannot reach %v while the tunnel is down, because that subnet has no map",
				p.Name, subnet, servers[j])
		}
	}
}

// checkAdoptedServers reports what the running hub knows of the servers that it has adopted. The peers' checks
// connect to them.
func (d *doctor) checkAdoptedServers(ctx context.Context) {
	if !d.isRunning() {
		return
	}
	for i := range d.running.Adopted {
		a := &d.running.Adopted[i]
		for _, fault := range a.Faults {
			if fault == a.ConnectionFault && isReportedDown(d.running, a.Addresses...) {
				continue
			}
			if fault == a.LimitFault {
				d.warn(subjectAdoption, plain(`raise that limit, or add a hub; see "Size a hub" in docs/hubs.md`),
					"%s: further devices take a costlier way, because %s", a.Server, fault)
				continue
			}
			d.warn(subjectAdoption, plain(`check the broker, and this host's DNS and firewall; then repeat the "sheaf set" command that adopted it, which tests the connection`),
				"%s: %s", a.Server, fault)
		}
		isOwn := func(s status.TLSServer) bool { return slices.Equal(s.Servers, []string{a.Server}) }
		if j := slices.IndexFunc(d.running.TLSServers, isOwn); netstack.HasStack && a.TLS && j >= 0 {
			d.checkAdoptedCertificate(ctx, a, &d.running.TLSServers[j])
			d.checkClientCA(a)
			d.checkDeviceAddresses(ctx, engine.NewClient(d.control()), a)
		}
	}
}

// checkSiteFirewalls reports the sites that cannot tell whether their firewall blocks the devices of adopted servers.
func (d *doctor) checkSiteFirewalls() {
	var unread []advice.Text
	for i := range d.running.Peers {
		if p := &d.running.Peers[i]; p.Paths != nil && p.Paths.FirewallFault != "" {
			unread = append(unread, advice.Textf(`the firewall of %s is not checked (%s); run "%s" there`,
				p.Name, p.Paths.FirewallFault, advice.On(p.Name, "sudo sheaf doctor")))
		}
	}
	for _, text := range d.summarise(unread) {
		d.skip(subjectAdoption, "%s", text)
	}
}

// adoptedOnHost returns the adopted servers that the sites' packets reach through this host's firewall.
func (d *doctor) adoptedOnHost() (all []netip.AddrPort) {
	if !d.isRunning() {
		return nil
	}
	for i := range d.running.Adopted {
		all = append(all, d.running.Adopted[i].OnHost...)
	}
	return all
}
