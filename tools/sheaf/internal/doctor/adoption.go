package doctor

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/addrscope"
	"sheaf/internal/base/brokercert"
	"sheaf/internal/store/setkeys"
	"sheaf/tools/sheaf/internal/display"
)

// checkAdoption examines the paths to adopted servers, at this site and at this hub's sites.
func (d *doctor) checkAdoption(ctx context.Context) {
	d.checkSteering(ctx)
	d.checkSiteFirewalls()
	d.checkDirectReplies()
}

// checkDirectReplies warns of the sites' public subnets that have no map. This host routes its packets for them into the
// tunnel, so an adopted server here cannot answer their direct connections.
func (d *doctor) checkDirectReplies() {
	servers := d.adoptedOnHost()
	for i := range d.cfg.Peers {
		p := &d.cfg.Peers[i]
		for _, subnet := range config.List(p.Allowed) {
			j := slices.IndexFunc(servers, func(s netip.AddrPort) bool { return s.Addr().Is4() == subnet.Addr().Is4() })
			isMapped := slices.Contains(slices.Collect(maps.Values(p.Map)), subnet.String())
			if j < 0 || p.Endpoint != "" || isMapped || !addrscope.IsPublic(subnet.Addr()) {
				continue
			}
			arguments := fmt.Sprint(display.ShellQuote(p.Name), " ", subnet)
			add := fmt.Sprintf("peer add-subnet %s --map %v", arguments, addrscope.MapRange(subnet))
			d.warn("adoption", fmt.Sprintf("run: %s && %s", d.command("peer remove-subnet "+arguments), d.command(add)),
				"unless %s has NAT, its devices in %v cannot reach %v while the tunnel is down, because that subnet has no map", p.Name, subnet, servers[j])
		}
	}
}

// checkAdoptedServers reports what the running hub knows of the servers that it has adopted. The peers' checks
// connect to them.
func (d *doctor) checkAdoptedServers() {
	if !d.isRunning() {
		return
	}
	for i := range d.running.Adopted {
		a := &d.running.Adopted[i]
		for _, fault := range a.Faults {
			if fault == a.ConnectionFault && isReportedDown(d.running, a.Addresses...) {
				continue
			}
			d.warn("adoption", `check the broker, and this host's DNS and firewall; then repeat the "sheaf set" command that adopted it, which tests the connection`,
				"%s: %s", a.Server, fault)
		}
		isOwn := func(s engine.TLSServerStatus) bool { return slices.Equal(s.Servers, []string{a.Server}) }
		if j := slices.IndexFunc(d.running.TLSServers, isOwn); a.TLS && j >= 0 {
			d.checkAdoptedCertificate(a, &d.running.TLSServers[j])
		}
	}
}

// checkSiteFirewalls reports the sites that cannot tell whether their firewall blocks the devices of adopted servers.
func (d *doctor) checkSiteFirewalls() {
	if !d.isRunning() {
		return
	}
	var unread []string
	for i := range d.running.Peers {
		if p := &d.running.Peers[i]; p.Paths != nil && p.Paths.FirewallFault != "" {
			unread = append(unread, fmt.Sprintf(`the firewall of %s is not checked (%s); run "sudo sheaf doctor" there`, p.Name, p.Paths.FirewallFault))
		}
	}
	for _, text := range d.summarise(unread) {
		d.skip("adoption", "%s", text)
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

// checkAdoptedCertificate checks that the hub uses the broker's current certificate.
func (d *doctor) checkAdoptedCertificate(a *status.AdoptedServer, s *engine.TLSServerStatus) {
	files := setkeys.CertificateFiles(setkeys.AdoptionOf(d.cfg, a.Server))
	switch pair, err := files.ReadOriginal(nil); {
	case s.Fault != "":
		d.warn("adoption", `repeat the "sheaf set" command that adopted it, with --certificate and --key, which tests the files and the broker`, "%s: %s", a.Server, s.Fault)
	case files.Certificate == "":
		d.warn("adoption", "run: "+d.command("reload"), "%s: the running gateway has a certificate that the configuration no longer names", a.Server)
	case errors.Is(err, fs.ErrPermission):
		d.warnUnchecked("adoption", "run as root", "%s: this user has no permission to read the certificate or key: %v", a.Server, err)
	case err != nil:
		d.warn("adoption", "correct the file; the gateway keeps its previous certificate", "%s: %v", a.Server, err)
	case a.UsesCopy && !pair.Leaf.NotAfter.Equal(s.Until):
		d.warn("adoption", `start sheaf-certificates.service, or keep "sheaf up --certificates" running`,
			"%s: %s has been renewed, but the gateway's copy has not", a.Server, files.Certificate)
	default:
		d.checkExpiry("adoption", a.Server+": "+files.Certificate, s.Until)
		d.checkSigning(a, pair.Leaf)
	}
}

// checkSigning warns if a certificate's further names keep the devices' TLS from ending at the sites.
func (d *doctor) checkSigning(a *status.AdoptedServer, leaf *x509.Certificate) {
	var servers []string
	for i := range d.running.Adopted {
		servers = append(servers, d.running.Adopted[i].Server)
		for _, address := range d.running.Adopted[i].Addresses {
			servers = append(servers, address.String())
		}
	}
	if err := brokercert.CheckNames(leaf, servers); err != nil && setkeys.AdoptionOf(d.cfg, a.Server).Sign == nil {
		d.warn("adoption", "use a certificate with only the adopted names, or decide with sign = true or false in [[adoption]]; see docs/tls.md",
			"%s: TLS ends at the hub, so all pings and handshakes cross the link, because %v", a.Server, err)
	}
}
