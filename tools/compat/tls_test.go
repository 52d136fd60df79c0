package compat

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/porttest"
)

const (
	tlsServer = "10.2.0.10:8883"

	tlsSiteConfig = `key = "site.key"
control = "site.sock"
address = "10.99.0.1"
peer = [{ name = "hub", fingerprint = %q, endpoint = %q, allowed = "10.2.0.0/24" }]
forward = [{ from = "tcp:%s", to = "` + tlsServer + `" }]
tls = [{ server = ["` + tlsServer + `"]%s }]
`
	tlsHubConfig = `key = "hub.key"
control = "hub.sock"
peer = [{ name = "site", fingerprint = %q, allowed = "10.99.0.1" }]
listen = %q
terminate = { prefixes = ["10.2.0.10"]%s }
tls = [{ server = ["` + tlsServer + `"]%s }]
`
)

// A keySource is the way in which one of the gateways learns the session keys.
type keySource string

const (
	hubKeyLog   keySource = "a key log at the hub"
	siteKeyLog  keySource = "a key log at the site"
	termination keySource = "termination"
)

// checkTLS requires mixed pairs to decrypt TLS in both directions, wherever the keys come from.
func checkTLS(t *testing.T, old, next *build) (breaks []string) {
	for _, source := range []keySource{hubKeyLog, siteKeyLog, termination} {
		for role, builds := range map[string][2]*build{"hub": {old, next}, "site": {next, old}} {
			p, client := newTLSPair(t, old, source)
			hub := p.start(t, builds[0], "hub")
			site := p.start(t, builds[1], "site")
			for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
				client.MaxVersion = version
				if err := exchangeDecrypted(t, p.entry, client, hub, site); err != nil {
					breaks = append(breaks, fmt.Sprintf("old %s with %s and %s%s%v", role, tls.VersionName(version), source, detail, err))
				}
			}
			site.stop()
			hub.stop()
		}
	}
	return breaks
}

// newTLSPair starts an echo server, and returns a pair that leads to it and the client's settings.
func newTLSPair(t *testing.T, b *build, source keySource) (*pair, *tls.Config) {
	p, listen := &pair{dir: t.TempDir(), entry: porttest.Free(t)}, porttest.Free(t)
	ca := certtest.NewCA(t, "ca")
	leaf := ca.Issue(t, certtest.Leaf{Hosts: []string{"broker"}})
	keyLog, err := os.OpenFile(p.path("keylog"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	t.Cleanup(func() { keyLog.Close() })

	var siteKeys, hubKeys, mapping string
	switch source {
	case hubKeyLog:
		hubKeys = `, keylog = "keylog"`
	case siteKeyLog:
		siteKeys = `, keylog = "keylog"`
	case termination:
		certificate, key := certtest.Write(t, p.dir, "server", leaf)
		hubKeys = fmt.Sprintf(", to = %q, certificate = %q, private_key = %q", echoServer(t, nil), certificate, key)
	}
	if source != termination {
		mapping = fmt.Sprintf(", map = { %q = %q }", tlsServer, echoServer(t, &tls.Config{Certificates: []tls.Certificate{leaf}}))
	}
	writeFile(t, p.dir, "site.toml", fmt.Sprintf(tlsSiteConfig, b.keygen(t, p.path("hub.key")), listen, p.entry, siteKeys))
	writeFile(t, p.dir, "hub.toml", fmt.Sprintf(tlsHubConfig, b.keygen(t, p.path("site.key")), listen, mapping, hubKeys))
	return p, &tls.Config{RootCAs: ca.Pool(), ServerName: "broker", KeyLogWriter: keyLog}
}

// exchangeDecrypted sends messages on one connection until each gateway has decrypted more records
// than a handshake has. The first ones may pass before the keys are known.
func exchangeDecrypted(t *testing.T, address string, client *tls.Config, hub, site *gateway) error {
	const wantRecords = 10
	if err := site.awaitPeer(t); err != nil {
		return err
	}
	hubBefore, siteBefore := hub.status(t).decrypted(), site.status(t).decrypted()
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: hangGuard}, "tcp", address, client)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(hangGuard))
	for {
		atHub, atSite := hub.status(t).decrypted()-hubBefore, site.status(t).decrypted()-siteBefore
		if min(atHub, atSite) >= wantRecords {
			return nil
		}
		for i := range wantRecords {
			if err := echo(c, fmt.Appendf(nil, `{"sequence":%d}`, i)); err != nil {
				return fmt.Errorf("after the hub had decrypted %d records and the site %d: %w", atHub, atSite, err)
			}
		}
	}
}

// decrypted returns how many TLS records the gateway has sent in decrypted form.
func (s status) decrypted() (records uint64) {
	for _, l := range s.Peers[0].Lanes {
		records += l.TLS.Records
	}
	return records
}
