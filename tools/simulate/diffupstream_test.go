//go:build linux

package simulate

import (
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/internal/testbed/certtest"
)

// tlsPort is where a server speaks MQTT over TLS.
const tlsPort = 8883

// addUpstreams gives a hub an [[upstream]] table for each server that needs one.
func (t *trial) addUpstreams(w *world, c *engine.Config) {
	for _, s := range t.Servers {
		if s.Upstream {
			c.Upstreams = append(c.Upstreams, config.Upstream{
				Servers: []string{netip.AddrPortFrom(s.Addr, mqttDialect{}.port()).String()},
				To:      netip.AddrPortFrom(s.Addr, tlsPort).String(), ServerName: brokerName, CA: filepath.Join(w.dir, "ca.crt"),
			})
		}
	}
	if len(c.Upstreams) == 0 {
		return
	}
	c.TUN = &config.TUN{Address: engine.Prefixes{{Prefix: netip.MustParsePrefix("10.99.0.1/24")}}}
	c.PeersDir = filepath.Join(w.dir, "peers")
	if t.serverTLS == nil {
		t.issueCertificates(w, c)
	}
}

const brokerName = "broker.example"

// identityOf returns the name in the certificate of a site. One site has none.
func identityOf(s *site) string {
	if s.number == 3 {
		return ""
	}
	return s.name
}

// issueCertificates creates the servers' certificate, and stores the sites' identities for the hubs.
func (t *trial) issueCertificates(w *world, hub *engine.Config) {
	ca := certtest.NewCA(t.test, "CA")
	certtest.WriteFile(t.test, hub.Upstreams[0].CA, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	server := ca.Issue(t.test, certtest.Leaf{Name: brokerName, Hosts: []string{brokerName}})
	t.serverTLS = &tls.Config{
		Certificates: []tls.Certificate{server}, ClientAuth: tls.RequestClientCert, CurvePreferences: []tls.CurveID{tls.X25519},
	}
	must(os.Mkdir(hub.PeersDir, 0o700))
	for _, n := range t.siteNumbers() {
		name := identityOf(w.sites[n])
		if name == "" {
			continue
		}
		leaf := ca.Issue(t.test, certtest.Leaf{Name: name, Until: time.Now().AddDate(1, 0, 0)})
		key, err := x509.MarshalPKCS8PrivateKey(leaf.PrivateKey)
		must(err)
		holder := siteidentity.Peer(new(t.peerTable(w.sites[n])))
		_, err = siteidentity.StoreOf(hub).Add(holder, []siteidentity.Identity{{Chain: leaf.Certificate, Key: key}},
			netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0"))
		must(err)
	}
}

// checkIdentity checks the certificate with which a hub has connected for a client.
func (a *attempt) checkIdentity(conn *tls.Conn) {
	var got string
	if chain := conn.ConnectionState().PeerCertificates; len(chain) > 0 {
		got = chain[0].Subject.CommonName
	}
	if want := identityOf(a.w.sites[a.Site]); got != want {
		a.w.find(wrongIdentity, "%v has the identity %q instead of %q", a, got, want)
	}
}
