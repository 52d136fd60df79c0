package setkeys

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tunnel"
)

// A testHub has the site "file" in its peer directory, and the site "table" in its configuration.
type testHub struct {
	t    *testing.T
	path string
}

func newTestHub(t *testing.T, tables string) testHub {
	dir := t.TempDir()
	h := testHub{t, filepath.Join(dir, "sheaf.toml")}
	key, err := tunnel.GenerateKey()
	h.must(err, key.Save(filepath.Join(dir, "key")), os.Mkdir(filepath.Join(dir, "peers"), 0o700))
	h.must(os.WriteFile(filepath.Join(dir, "peers", "file.toml"), fmt.Appendf(nil, "# Ours.\nallowed = '10.1.0.0/24'\nfingerprint = %q\n", tunnel.Fingerprint{1}), 0o600))
	h.must(os.WriteFile(h.path, fmt.Appendf(nil, `# The hub.
key = "key"
listen = ":4747" # Open in the firewall.
peers_dir = "peers"
tun.address = "10.99.0.1/16"

[[peer]]
name = "table"
allowed = "10.3.0.0/24"
fingerprint = %q

[enrol]
directory = "invitations"
endpoint = "old.test:443"
pool = "10.99.0.0/16"
routes = "10.99.0.1"
%s`, tunnel.Fingerprint{2}, tables), 0o600))
	return h
}

func (h testHub) must(errs ...error) {
	h.t.Helper()
	for _, err := range errs {
		if err != nil {
			h.t.Fatal(err)
		}
	}
}

func (h testHub) open(scope Scope) *File {
	h.t.Helper()
	cfg, err := config.Load(h.path)
	h.must(err)
	f, err := Open(h.path, cfg, scope)
	h.must(err)
	return f
}

// change makes and saves changes. A word without a value is a key to remove.
func (h testHub) change(scope Scope, words ...string) error {
	var changes []Change
	for _, word := range words {
		parse := ParseUnset
		if strings.Contains(word, "=") {
			parse = ParseSet
		}
		c, err := parse(word)
		if err != nil {
			return err
		}
		changes = append(changes, c)
	}
	f := h.open(scope)
	if err := f.Change(changes); err != nil {
		return err
	}
	return f.Save()
}

// want checks settings, which are written as KEY=VALUE/SOURCE.
func (h testHub) want(scope Scope, wants ...string) {
	h.t.Helper()
	var got string
	for _, s := range h.open(scope).Settings() {
		got += fmt.Sprintf("\n%s=%s/%s\n", s.Key, s.Value, s.Source)
	}
	for _, want := range wants {
		if !strings.Contains(got, "\n"+want+"\n") {
			h.t.Errorf("%+v: no %s in %q", scope, want, strings.Fields(got))
		}
	}
}

var fleet, inFile, inTable, local = Scope{}, Scope{Site: "file"}, Scope{Site: "table"}, Scope{Local: true}

var samples = map[string]string{
	"profile": "metered", "window": "7ms", "quiet": "2ms", "ack_wait": "0s", "ping_wait": "2s",
	"split.enabled": "true", "split.window": "10s", "split.confirm_window": "1s", "split.urgent": `a/#,"b"c\`,
	"split.server": "10.2.0.10:1883", "split.heartbeat": "30s", "routes": "10.2.0.0/24", "serial": "3",
	"budget": "50 MB/month", "price": "4 EUR/GB", "billing_day": "15", "protocols": "mqtt@11883", "http": ":9477",
	"adopt": "b.test:1883", "strict_identities": "true", "http_token_file": "/no/such/token",
}

func TestEveryKeyIsSetAndUnset(t *testing.T) {
	for scope, source := range map[Scope]string{fleet: SourceFleet, inFile: SourceSite, inTable: SourceSite, local: SourceLocal} {
		for _, k := range keys {
			if k.Name == KeyReach { // It takes only += and -=, which TestReachIsAddedAndTakenBack covers.
				continue
			}
			if scope.Site != "" && (k.Name == keyDay || k.Name == sitekeys.Protocols) || scope.Local && k.Rule == sitekeys.HubOnly {
				continue
			}
			if !scope.Local && IsPageKey(k.Name) {
				continue
			}
			h := newTestHub(t, "\n[sites]\n")
			if scope.Site == "" && k.Name == keyStrict {
				if err := h.change(scope, keyStrict+"=true"); !strings.Contains(fmt.Sprint(err), "--site NAME") {
					t.Errorf("%+v: %s gives %v", scope, keyStrict, err)
				}
				continue
			}
			before := h.open(scope).text
			h.must(h.change(scope, k.Name+"="+samples[k.Name]))
			h.want(scope, k.Name+"="+samples[k.Name]+"/"+source)
			h.must(h.change(scope, k.Name, sitekeys.SplitEnabled))
			if after := h.open(scope).text; after != before {
				t.Errorf("%+v: %s leaves\n%s", scope, k.Name, after)
			}
		}
	}
}

func TestEveryKeyOfSitesIsKnown(t *testing.T) {
	var visit func(prefix string, table reflect.Type)
	visit = func(prefix string, table reflect.Type) {
		for field := range table.Fields() {
			name := prefix + field.Tag.Get("toml")
			if _, err := ParseUnset(name); err != nil && name != "-" {
				t.Error(err)
			}
			if name == sitekeys.Split {
				visit("split.", field.Type.Elem())
			}
		}
	}
	visit("", reflect.TypeFor[config.Sites]())
}

func TestSpellings(t *testing.T) {
	for word, want := range map[string]string{
		"Sites.Split.Confirm-Window = '1,5 s'":  "split.confirm_window=1.5s/fleet",
		"split=ON":                              "split.enabled=true/fleet",
		"split=disabled":                        "split.enabled=false/fleet",
		"routes=10.2.0.0/24 10.3.0.1; 10.4.0.1": "routes=10.2.0.0/24,10.3.0.1/32,10.4.0.1/32/fleet",
		"split=no":                              "split.enabled=false/fleet",
		`profile="Metered"`:                     "ping_wait=1s/default",
		"split.window=1min":                     "split.confirm_window=200ms/default",
		"split.urgent=a/#, b":                   "split.urgent=a/#,b/fleet",
		"split.urgent=[a/#, b]":                 "split.urgent=a/#,b/fleet",
		`split.urgent=["a/#", 'b']`:             "split.urgent=a/#,b/fleet",
		"split.urgent=":                         "split.urgent=[]/fleet",
		"split.server=[fd00::1]:1883":           "split.server=[fd00::1]:1883/fleet",
		"peer_budget=1.5GB":                     "budget=1500 MB/month/fleet",
		"billing_day=07":                        "billing_day=7/fleet",
	} {
		h := newTestHub(t, "")
		h.must(h.change(fleet, word))
		h.want(fleet, want)
	}
}

func TestMistakes(t *testing.T) {
	for _, c := range []struct {
		scope      Scope
		word, want string
	}{
		{fleet, "split.windw=1s", `unknown key "split.windw"`},
		{fleet, "listen=:1", "unknown key"},
		{fleet, "split.window=", "--unset"},
		{fleet, "split.window=soon", `sites.split.window = "soon"`},
		{fleet, "split.window=901s", "at most 15m"},
		{fleet, "split=maybe", "true or false"},
		{fleet, "profile=a\"\nlisten = \":1", "printable"},
		{fleet, "billing_day=32", "1 to 31"},
		{fleet, "serial=-1", "negative"},
		{fleet, "routes=10.2.0.1/24", "did you mean"},
		{fleet, "hub=a.test", "expected hub.endpoint"},
		{fleet, "hub.second.endpoint=b.test", "fingerprint"},
		{fleet, "hub.second", `no hub "second"`},
		{fleet, "hub.endpoint", "a hub needs its endpoint"},
		{inFile, "price=cheap", "not a price"},
		{inTable, "billing_day=3", "leave out --site"},
		{local, "routes=10.2.0.0/24", "only a hub"},
	} {
		err := newTestHub(t, "").change(c.scope, c.word)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "line ") {
			t.Errorf("%s: %v, want %q", c.word, err, c.want)
		}
	}
}

func TestSiteOverridesFleet(t *testing.T) {
	h := newTestHub(t, "")
	h.must(h.change(fleet, "split.window=10s", "budget=1MB"), h.change(inFile, "split.window=2s"))
	h.want(inFile, "split.window=2s/site", "split.enabled=true/fleet", "budget=1 MB/month/fleet", "profile=default/default")
	h.must(h.change(fleet, "split.window"))
	h.want(fleet, "split.enabled=true/fleet")
	h.must(h.change(fleet, "split=off"))
	h.want(inFile, "split.enabled=false/fleet")
}

func TestFleetProfileIsAlsoTheHubs(t *testing.T) {
	h := newTestHub(t, "")
	h.must(h.change(fleet, "profile=metered"))
	h.want(local, "profile=metered/local")
	h.must(h.change(local, "profile=default"), h.change(fleet, "profile"))
	h.want(local, "profile=default/local")
}

func TestLocalKeysAreNotRemovedByAccident(t *testing.T) {
	h := newTestHub(t, "[split]\nwindow = '1s'\n")
	if err := h.change(local, "split=off"); err == nil || !strings.Contains(err.Error(), "--unset split") {
		t.Error(err)
	}
	h.must(h.change(local, "split"))
	h.want(local, "split.enabled=false/default")
}

func TestHubs(t *testing.T) {
	h := newTestHub(t, "")
	h.must(h.change(fleet, "hub.endpoint=new.test"))
	h.want(fleet, "hub.hub.endpoint=new.test:443/fleet", "serial=0/default")
	if got := h.open(fleet).cfg.Enrol.Endpoint; got != "new.test:443" {
		t.Errorf("new tokens lead to %s", got)
	}
	h.must(h.change(fleet, "hub.B.2.endpoint=2001:db8::2", "hub.B.2.fingerprint="+tunnel.Fingerprint{3}.String()))
	h.want(fleet, "hub.hub.endpoint=new.test:443/fleet", "hub.B.2.endpoint=[2001:db8::2]:4747/fleet", "serial=1/fleet")
	h.must(h.change(fleet, "budget=1MB", "hub.endpoint=new.test"))
	h.want(fleet, "serial=1/fleet")
	for _, site := range []Scope{inFile, inTable} {
		h.must(h.change(site, "hub.B.2.endpoint=near.test:1"))
		h.want(site, "hub.hub.endpoint=new.test:443/site", "hub.B.2.endpoint=near.test:1/site")
		h.must(h.change(site, "hub"))
		h.want(site, "hub.hub.endpoint=new.test:443/fleet")
	}
	h.must(h.change(fleet, "hub.B.2"))
	if hubs := h.open(fleet).cfg.Sites.Hubs; len(hubs) != 1 || hubs[0].Name != "hub" {
		t.Errorf("the hubs are %+v", hubs)
	}
}

// FuzzParseSet checks that a value cannot add anything to a file but itself.
func FuzzParseSet(f *testing.F) {
	for name, value := range samples {
		f.Add(name + "=" + value)
	}
	f.Add(`split.urgent=["\u0007"]`)
	f.Fuzz(func(t *testing.T, argument string) {
		c, err := ParseSet(argument)
		if err != nil {
			return
		}
		var doc map[string]any
		if err := toml.Unmarshal([]byte("v = "+c.value), &doc); err != nil || len(doc) != 1 {
			t.Errorf("%q becomes %s: %v", argument, c.value, err)
		}
	})
}

func TestProtocolsAreAdded(t *testing.T) {
	h := newTestHub(t, "[sites]\nprotocols = ['auto@31883']")
	h.must(h.change(Scope{}, "protocols=MQTT@11883", "protocol=nats@1, coap@2"), h.change(Scope{Local: true}, "protocols=amqp@3"))
	h.want(Scope{}, "protocols=auto@31883,mqtt@11883,nats@1,coap@2/fleet")
	h.want(Scope{Local: true}, "protocols=amqp@3/local")
	h.must(h.change(Scope{}, "protocols", "protocols=mqtt@1"))
	h.want(Scope{Site: "file"}, "protocols=mqtt@1/fleet")
	for port := range config.MaxEnrolPrefixes {
		h.must(h.change(Scope{}, fmt.Sprint("protocols=mqtt@", 1+port)))
	}
	for _, test := range []struct{ site, value, want string }{
		{"", "mqtt@11883", "expected at most 32"},
		{"", "mqqt@1", "no such protocol"},
		{"", "mqtt", "expected NAME@PORT"},
		{"", "mqtt@65536", "from 1 to 65535"},
		{"file", "mqtt@1", "leave out --site"},
	} {
		if err := h.change(Scope{Site: test.site}, "protocols="+test.value); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

func TestPeerFileCannotHaveProtocols(t *testing.T) {
	text := fmt.Appendf(nil, "allowed = '10.1.0.0/24'\nsite.protocols = ['mqtt@11883']\nfingerprint = %q\n", tunnel.Fingerprint{1})
	if _, err := config.ParsePeer("a", text); err == nil || !strings.Contains(err.Error(), "move it to [sites]") {
		t.Errorf("got %v", err)
	}
}
