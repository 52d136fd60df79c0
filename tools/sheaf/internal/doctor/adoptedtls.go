package doctor

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/credentials/clientcert"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/brokercheck"
)

// This file checks the certificates and keys with which a hub stands in for an adopted server.

var fixStaleCopy = fixf(`start sheaf-certificates.service, or keep "%s" running`,
	advice.Here("sheaf up --certificates"))

// checkAdoptedCertificate checks that the hub uses the broker's current certificate.
func (d *doctor) checkAdoptedCertificate(ctx context.Context, a *status.AdoptedServer, s *status.TLSServer) {
	files := setkeys.CertificateFiles(setkeys.AdoptionOf(d.cfg, a.Server))
	switch pair, err := files.ReadOriginal(nil); {
	case s.Fault != "":
		d.warn(subjectAdoption,
			plain(`repeat the "sheaf set" command that adopted it, with --certificate and --key, which tests the files and the broker`),
			"%s: %s", a.Server, s.Fault)
	case files.Certificate == "":
		d.warn(subjectAdoption, fixf("run: %s", command("reload")),
			"%s: the running gateway has a certificate that the configuration no longer names", a.Server)
	case errors.Is(err, fs.ErrPermission):
		d.caution(subjectAdoption, fixUnreadable(),
			"%s: this user has no permission to read the certificate or key: %v", a.Server, err)
	case err != nil:
		d.warn(subjectAdoption, plain("correct the file; the gateway keeps its previous certificate"),
			"%s: %v", a.Server, err)
	case a.UsesCopy && !pair.Leaf.NotAfter.Equal(s.Until):
		d.warn(subjectAdoption, fixStaleCopy, "%s: %s has been renewed, but the gateway's copy has not",
			a.Server, files.Certificate)
	default:
		d.checkExpiry(subjectAdoption, a.Server+": "+files.Certificate, s.Until)
		d.checkSigning(ctx, a, pair.Leaf)
	}
}

// checkClientCA checks that the hub can sign copies of the devices' certificates with their current CA.
func (d *doctor) checkClientCA(a *status.AdoptedServer) {
	files := setkeys.ClientCAFiles(setkeys.AdoptionOf(d.cfg, a.Server))
	if files.Certificate == "" {
		return
	}
	ca, err := files.ReadOriginal(nil)
	if err == nil {
		_, err = clientcert.NewAuthority(&ca.Certificate)
	}
	switch {
	case errors.Is(err, fs.ErrPermission):
		d.caution(subjectAdoption, fixUnreadable(),
			"%s: this user has no permission to read the devices' CA or its key: %v", a.Server, err)
	case errors.Is(err, fs.ErrNotExist):
		d.warn(subjectAdoption, fixf(
			"restore the file, or make the hub forget the CA and delete its copy of the key: %s",
			d.adoptAgain(a.Server, "--unset client_ca")),
			"%s: a file of the devices' CA is missing: %v", a.Server, err)
	case err != nil:
		d.warn(subjectAdoption, plain("correct the file; the gateway keeps its previous CA, if it has one"),
			"%s: the devices' CA cannot be used: %v", a.Server, err)
	case a.UsesCopy && !files.CopyHolds(ca):
		d.warn(subjectAdoption, fixStaleCopy, "%s: the devices' CA %s has changed, but the gateway's copy has not",
			a.Server, files.Certificate)
	default:
		d.checkExpiry(subjectAdoption, a.Server+": the devices' CA "+files.Certificate, ca.Leaf.NotAfter)
	}
}

// checkDeviceAddresses tests whether a server accepts the sites' addresses, if the hub connects from those.
func (d *doctor) checkDeviceAddresses(ctx context.Context, hub brokercheck.Hub, a *status.AdoptedServer) {
	table := setkeys.AdoptionOf(d.cfg, a.Server)
	if !table.DeviceAddresses || len(a.OnHost) == 0 {
		return
	}
	var sites []status.PeerSummary
	for i := range d.running.Peers {
		p := &d.running.Peers[i]
		if len(a.Addresses) > 0 && slices.Contains(p.Servers, a.Addresses[0]) {
			sites = append(sites, status.PeerSummary{
				State:     p.Condition(),
				Allowed:   subnetsOf(p),
				Addresses: p.Addresses,
			})
		}
	}
	name, _, _ := net.SplitHostPort(a.Server) // The server has its standard spelling.
	if pair, err := setkeys.CertificateFiles(table).Read(nil); err == nil {
		name = brokercheck.ServerName(name, pair.Leaf)
	}
	err := brokercheck.TrySources(ctx, hub, sites, a.OnHost, name)
	switch _, isRefusal := errors.AsType[*brokercheck.SourceError](err); {
	case isRefusal:
		fix := fixf("check the firewall, %s; or use the hub's address: %s",
			brokercheck.SourceSuspects, d.adoptAgain(a.Server, setkeys.KeyDeviceAddresses+"=false"))
		d.warn(subjectBroker, fix, "%s is on for %s, but %v", setkeys.KeyDeviceAddresses, a.Server, err)
	case err != nil:
		d.skip(subjectBroker, "%s was not tested for %s: %v", setkeys.KeyDeviceAddresses, a.Server, err)
	default:
		d.ok(subjectBroker, "%s completes a TLS handshake from the sites' addresses", a.Server)
	}
}

// checkSigning warns if a certificate's further names keep the devices' TLS from ending at the sites.
func (d *doctor) checkSigning(ctx context.Context, a *status.AdoptedServer, leaf *x509.Certificate) {
	var servers []string
	for i := range d.running.Adopted {
		servers = append(servers, d.running.Adopted[i].Server)
		for _, address := range d.running.Adopted[i].Addresses {
			servers = append(servers, address.String())
		}
	}
	if setkeys.AdoptionOf(d.cfg, a.Server).Sign != nil || brokercert.CheckNames(leaf, servers, nil) == nil {
		return
	}
	addresses, err := d.soleAddresses(ctx, leaf)
	if err != nil {
		d.caution(subjectAdoption, plain("check this host's DNS"),
			"%s: the hub signs for the sites only if the certificate's name resolves to that address: %v",
			a.Server, err)
	} else if err := brokercert.CheckNames(leaf, servers, addresses); err != nil {
		d.warn(subjectAdoption, fixf("use a certificate with only the adopted names, "+
			"or read SECURITY.md and decide with sign=true or sign=false: %s", d.adoptAgain(a.Server, "sign=true")),
			"%s: TLS ends at the hub, so all pings and handshakes cross the link, because %v", a.Server, err)
	}
}

// soleAddresses looks up a certificate's only name, if it has one. It fails only if the DNS has not answered.
func (d *doctor) soleAddresses(ctx context.Context, leaf *x509.Certificate) ([]netip.Addr, error) {
	name := brokercert.SoleName(leaf)
	if name == "" || d.host.lookUp == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	addresses, err := d.host.lookUp(ctx, "ip", name)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return nil, nil
	}
	return addresses, err
}

// adoptAgain returns a command that changes a server's [[adoption]] table, and adopts it for no further site.
func (d *doctor) adoptAgain(server, arguments string) advice.Command {
	set := "set"
	i := slices.IndexFunc(d.cfg.Peers, func(p engine.Peer) bool {
		return slices.Contains(setkeys.Adopted(d.cfg, p.Site), server)
	})
	if i >= 0 && !slices.Contains(setkeys.Adopted(d.cfg, nil), server) {
		set += " --site " + display.ShellQuote(d.cfg.Peers[i].Name)
	}
	return command(fmt.Sprint(set, " ", display.ShellQuote("adopt+="+server), " ", arguments))
}
