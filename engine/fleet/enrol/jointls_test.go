package enrol

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/tunnel"
)

func newTLSHub(t *testing.T) *testHub {
	h := newHub(t)
	h.cfg.Split = new(config.Split)
	h.cfg.Upstreams = []config.Upstream{{Servers: []string{"10.99.0.1:1883"}, To: "Broker.test.:443"}}
	return h
}

// ownPortTables describes the [[tls]] tables that a site of newTLSHub gets.
const ownPortTables = "[8883 443]>1883 [] false"

// joinWithTLS joins, and compares the ports, backends, protocols and passthrough of the site's [[tls]] tables.
func joinWithTLS(t *testing.T, o JoinOptions, want string) (*Grant, *config.Config) {
	t.Helper()
	o.TLS = true
	g, _, err := Join(t.Context(), o)
	must(t, err)
	cfg, err := config.Load(o.Config)
	must(t, err)
	must(t, cfg.Inspect())
	var tables []string
	for _, table := range cfg.TLS {
		tables = append(tables, fmt.Sprintf("%v>%v %v %v", table.Servers, cfg.SiteTLSBackend(&table), table.ALPN, table.Passthrough))
	}
	if got := strings.ReplaceAll(strings.Join(tables, "; "), "10.99.0.1:", ""); got != want {
		t.Fatalf("got  %s\nwant %s", got, want)
	}
	if g.NamedBroker.Name != "broker.test" {
		t.Errorf("the name is %q", g.NamedBroker.Name)
	}
	return g, cfg
}

func TestJoinWithTLSAndForwards(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	o.Forward = []config.Forward{{From: "tcp:127.0.0.1:1883"}, {From: "tcp:127.0.0.1:18883"}}
	joinWithTLS(t, o, ownPortTables)
	_, cfg := joinWithTLS(t, o, ownPortTables)
	if f := cfg.Forward; f[0].To != "10.99.0.1:1883" || f[1].To != "10.99.0.1:8883" {
		t.Errorf("the forwards are %+v, want them to lead to 10.99.0.1:1883 and 10.99.0.1:8883", f)
	}
}

func TestJoinedSiteAddsTLSWithoutAToken(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	_, _, err := Join(t.Context(), o)
	must(t, err)
	before := readText(t, o.Config)
	if _, err := os.Stat(filepath.Join(filepath.Dir(o.Config), siteCAFile)); err == nil || strings.Contains(before, "[[tls]]") {
		t.Fatal("the hub has turned TLS on")
	}
	joinWithTLS(t, JoinOptions{Config: o.Config}, ownPortTables)
	if !strings.HasPrefix(readText(t, o.Config), before) {
		t.Error("other settings have changed")
	}
	_, err = parseReply(h.server.Handle(netip.IPv6Loopback(), tunnel.Fingerprint{1}, []byte(`{"joined":true}`)))
	wantError(t, err, "key is unknown")
}

func TestJoinWithImpossibleTLSKeepsTheToken(t *testing.T) {
	for name, change := range map[string]func(*config.Config){
		"no upstream":  func(c *config.Config) { c.Upstreams = nil },
		"no name":      func(c *config.Config) { c.Upstreams[0].To = "192.0.2.7:8883" },
		"out of reach": func(c *config.Config) { c.Upstreams[0].Servers = []string{"10.99.0.1:1884"} },
		"unencrypted":  func(c *config.Config) { c.Upstreams[0].Plaintext = true },
		"packet mode":  func(c *config.Config) { c.Split = nil },
	} {
		h := newTLSHub(t)
		change(h.cfg)
		o := h.listen(h.server.Handle)
		o.TLS = true
		_, _, err := Join(t.Context(), o)
		wantError(t, err, "--tls needs")
		o.TLS, o.Config = false, filepath.Join(t.TempDir(), "sheaf.toml")
		if _, _, err := Join(t.Context(), o); err != nil {
			t.Errorf("%s: joining again with the same token, without --tls: %v", name, err)
		}
	}
}

func TestJoinFactsOutliveTheComments(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	_, _, err := Join(t.Context(), o)
	must(t, err)
	wantFacts := func(want string) {
		t.Helper()
		facts, err := configedit.ReadJoinFacts(o.Config)
		if got := fmt.Sprint(facts.Name, " ", facts.Invited().Managed); err != nil || got != want {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
	}
	// A site may have the facts only as comments, and a join without a token stores them.
	const comments = `# Written by "sheaf join" for invitation a and key b.
# The hub calls this site plant.
# For "sheaf doctor" (version 1): it was invited with the LANs [] and the brokers [].
# For "sheaf bridge" (version 1): the hub makes the TLS connections for [10.99.0.1:1883].`
	must(t, os.WriteFile(o.Config, []byte(strings.Replace(readText(t, o.Config), configedit.JoinHeader, comments, 1)), 0o644))
	must(t, os.Remove(configedit.JoinFactsPath(o.Config)))
	wantFacts("plant [10.99.0.1:1883]")
	_, _, err = Join(t.Context(), JoinOptions{Config: o.Config})
	must(t, err)
	if text := readText(t, o.Config); strings.Contains(text, "LANs []") {
		t.Errorf("the configuration keeps a stale comment:\n%s", text)
	}
	must(t, os.WriteFile(o.Config, regexp.MustCompile(`(?m)^#.*`).ReplaceAll([]byte(readText(t, o.Config)), nil), 0o644))
	wantFacts("plant [10.99.0.1:1883]")

	h.cfg.Upstreams[0].Plaintext = true
	_, _, err = Join(t.Context(), JoinOptions{Config: o.Config})
	must(t, err)
	wantFacts("plant []")
}

func TestJoinRecordsTheManagedBroker(t *testing.T) {
	h := newTLSHub(t)
	o := h.listen(h.server.Handle)
	_, _, err := Join(t.Context(), o)
	must(t, err)
	if note := readFacts(t, o.Config).Invited(); fmt.Sprint(note.Managed) != "[10.99.0.1:1883]" {
		t.Errorf("the note is %v", note)
	}
	h.cfg.Upstreams[0].Plaintext = true
	_, _, err = Join(t.Context(), JoinOptions{Config: o.Config})
	must(t, err)
	if note := readFacts(t, o.Config).Invited(); note.Managed != nil {
		t.Errorf("without TLS, the note is %v", note)
	}
}
