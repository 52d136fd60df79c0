package doctor

import (
	"bytes"
	"crypto/tls"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/fleet/siteidentity/identitytest"
	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
	"sheaf/tunnel"
)

func TestSiteIdentities(t *testing.T) {
	ca, dir := certtest.NewCA(t, "an authority"), t.TempDir()
	broker := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"127.0.0.1"}})}, ClientAuth: tls.RequireAnyClientCert}
	upstream := config.Upstream{To: startBroker(t, "", broker), CA: filepath.Join(dir, "ca.crt")}
	certtest.WriteFile(t, upstream.CA, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	cfg := &engine.Config{PeersDir: filepath.Join(dir, "peers"), Upstreams: []config.Upstream{upstream}, Peers: []engine.Peer{
		{Name: "north", Fingerprint: engine.Fingerprints{tunnel.Fingerprint{1}.String()}},
		{Name: "south", Fingerprint: engine.Fingerprints{tunnel.Fingerprint{2}.String()}},
	}}
	now := time.Now().Truncate(time.Second)
	var running *engine.Status
	expect := func(pattern string) {
		t.Helper()
		var out bytes.Buffer
		d := &doctor{host: &host{now: func() time.Time { return now }}, out: &out, cfg: cfg, running: running}
		d.checkUpstream(t.Context(), &upstream)
		d.checkIdentities()
		if text := strings.Join(strings.Fields(out.String()), " "); !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("%q does not match %q", text, pattern)
		}
	}
	give := func(peer int, lifetime time.Duration) {
		identitytest.Give(t, siteidentity.StoreOf(cfg), siteidentity.Peer(&cfg.Peers[peer]), "device", now.Add(lifetime))
	}

	expect("^FAIL .* no site has an identity")
	give(0, expiryWarning)
	expect("(?i)^warn.* such as south .* ok identities")
	give(1, expiryWarning-time.Second)
	expect("^ok .* not tried .* of south expires on .*sheaf identity renew")
	give(0, 0)
	expect("FAIL .* of north expired on")
	running = &engine.Status{Identities: &status.Identities{Faults: []string{"permission denied"}}}
	expect("FAIL .* the gateway cannot use them: permission denied")
}
