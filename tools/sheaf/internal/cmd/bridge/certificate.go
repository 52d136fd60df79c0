package bridge

import (
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/credentials"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/base/boundedfile"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// This file lets a bridge present a client certificate, as the hub requires at a site with strict_identities.

// tlsTableAt returns the [[tls]] table with which the site itself answers at an address, or nil.
func (s *site) tlsTableAt(server netip.AddrPort) *config.TLS {
	for i := range s.cfg.TLS {
		if t := &s.cfg.TLS[i]; s.cfg.SiteTLSBackend(t).IsValid() && slices.Contains(serversOf(t), server) {
			return t
		}
	}
	return nil
}

// backendOf returns the server behind the site's own TLS server at an address, or else that address.
func (s *site) backendOf(server netip.AddrPort) netip.AddrPort {
	if t := s.tlsTableAt(server); t != nil {
		return s.cfg.SiteTLSBackend(t)
	}
	return server
}

// tlsServerFor returns the site's own TLS server for a backend, or zero. One with passthrough would need ALPN.
func (s *site) tlsServerFor(backend netip.AddrPort) netip.AddrPort {
	for i := range s.cfg.TLS {
		if t := &s.cfg.TLS[i]; backend.IsValid() && !t.Passthrough && s.cfg.SiteTLSBackend(t) == backend {
			return serversOf(t)[0]
		}
	}
	return netip.AddrPort{}
}

func serversOf(t *config.TLS) (all []netip.AddrPort) {
	for _, text := range t.Servers {
		server, _ := netip.ParseAddrPort(text) // The configuration has been validated.
		all = append(all, server)
	}
	return all
}

// addCertificates completes a recipe with the files of its TLS. With --install, mosquitto gets copies, because its
// user can rarely read the originals.
func (c *command) addCertificates(r *mosquitto.Recipe, b broker, plan *hostsetup.BridgePlan) (err error) {
	if err := c.addBrokerCA(r, plan); err != nil {
		return err
	}
	hasOwnCA := r.CA != "" && filepath.Base(r.CA) != hostsetup.SiteCACopy
	if r.IsLocalTLS && !hasOwnCA {
		chain, err := boundedfile.Read(b.localChain, mosquitto.MaxFileSize) // It ends with the site's CA.
		if err != nil {
			return err
		}
		if c.install {
			r.CA = plan.AddCopy(hostsetup.SiteCACopy, chain)
		} else if r.CA, err = filepath.Abs(b.localChain); err != nil {
			return err
		}
	}
	if c.given.Certificate == "" {
		return nil
	}
	id, err := siteidentity.Read(c.given.Certificate, c.given.Key, time.Now())
	if err != nil {
		return err
	}
	if c.install {
		r.Certificate = plan.AddCopy(hostsetup.IdentityCopy, credentials.EncodePair(id.Chain, id.Key))
		r.Key = r.Certificate
		return nil
	}
	certificate, certificateErr := filepath.Abs(c.given.Certificate)
	key, keyErr := filepath.Abs(c.given.Key)
	r.Certificate = certificate
	r.Key = key
	return cmp.Or(certificateErr, keyErr)
}

// addBrokerCA applies --broker-ca.
func (c *command) addBrokerCA(r *mosquitto.Recipe, plan *hostsetup.BridgePlan) error {
	if c.given.CA == "" {
		return nil
	}
	if !r.TLS {
		return cli.UsageError(c.Command, errors.New("--broker-ca needs a BROKER that begins with mqtts://"))
	}
	text, err := boundedfile.Read(c.given.CA, mosquitto.MaxFileSize)
	// Without --install, only mosquitto needs to be able to read the file.
	_, isTooLarge := errors.AsType[*boundedfile.TooLargeError](err)
	if err != nil && (c.install || isTooLarge || errors.Is(err, fs.ErrNotExist)) {
		return fmt.Errorf("--broker-ca: %w", err)
	}
	if !c.install {
		r.CA, err = filepath.Abs(c.given.CA)
		return err
	}
	blocks, err := credentials.ParseAuthorities(text)
	if err != nil {
		return fmt.Errorf("--broker-ca: %s holds no certificate: %w", c.given.CA, err)
	}
	var certificates []byte
	for _, block := range blocks {
		certificates = append(certificates, pem.EncodeToMemory(block)...)
	}
	r.CA = plan.AddCopy(hostsetup.BrokerCACopy, certificates)
	return nil
}

// adviseCertificate names the flags that a bridge may lack. Only the hub knows whether the site has strict_identities.
func (c *command) adviseCertificate(s *site, r mosquitto.Recipe) {
	if r.Managed && r.Certificate == "" && r.Password == "" &&
		s.tlsServerFor(s.backendOf(s.serverAt(r.Address))).IsValid() {
		c.warn("at a site that has joined with --tls, the hub may present a certificate only for a client that has its key; " +
			"if the broker needs one, add --certificate and --key")
	}
}
