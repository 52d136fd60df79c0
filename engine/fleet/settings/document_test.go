package settings

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

func TestEqualSettingsHaveOneID(t *testing.T) {
	a := hubDocument("routes = ['10.2.0.0/24', '10.3.0.1']\nwindow = '1s'" + hubTable("a", 1) + hubTable("b", 2))
	b := hubDocument("routes = ['10.3.0.1/32', '10.2.0.0/24']\nwindow = '1000 ms'" + strings.ToLower(hubTable("b", 2)) + hubTable("a", 1))
	if a.ID() != b.ID() || Encode(must(a.decode()), nil).ID() != a.ID() {
		t.Errorf("want one ID for both of these documents, also after decoding:\n%s\n%s", a.text, b.text)
	}
}

func TestPeerOverridesKeyByKey(t *testing.T) {
	fleet := must(hubDocument("serial = 2\nroutes = '10.2.0.0/24'\nwindow = '1s'\nsplit = { window = '9s', urgent = 'a' }").decode())
	peer := must(hubDocument("serial = 1\nwindow = '0'\nsplit.window = '3s'").decode())
	const want = `{"version":1,"serial":3,"routes":["10.2.0.0/24"],"window":"0s","split":{"enabled":true,"window":"3s","urgent":["a"]}}`
	if got := Encode(fleet, peer).text; string(got) != want {
		t.Errorf("the document is\n%s\nwant\n%s", got, want)
	}
}

func TestLargestDocumentFitsANote(t *testing.T) {
	s := &config.Sites{Split: &config.SiteSplit{Urgent: config.Strings{strings.Repeat("<", 4096)}}}
	for i := range byte(config.MaxEnrolHubs + 1) {
		keys := config.Fingerprints{tunnel.Fingerprint{1, i}.String(), tunnel.Fingerprint{2, i}.String()}
		s.Hubs = append(s.Hubs, config.EnrolHub{Name: strings.Repeat(string('a'+rune(i)), 200), Fingerprint: keys, Endpoint: strings.Repeat("a", 253) + ":1"})
	}
	for i := range config.MaxEnrolPrefixes {
		s.Routes = append(s.Routes, config.Prefix{Prefix: netip.MustParsePrefix(fmt.Sprintf("fdff:ffff:ffff:ffff:ffff:ffff:ffff:ff%02x/128", i))})
	}
	for i := range max(MaxAdopted, MaxAdoptedFrom) {
		a := netip.MustParseAddr(fmt.Sprintf("fdff:ffff:ffff:ffff:ffff:ffff:ffff:ff%02x", i))
		s.Adopted = append(s.Adopted, config.AdoptedServer{Server: netip.AddrPortFrom(a, 65535), TLS: true})
		s.AdoptedFrom = append(s.AdoptedFrom, netip.PrefixFrom(a, 128))
	}
	if n, err := len(Encode(s, nil).text), s.Check("sites"); n > wire.MaxNote || err != nil {
		t.Errorf("%d bytes, %v", n, err)
	}
}

var invalidDocuments = map[string]string{
	``:                                     "not valid JSON",
	`{"version":1} x`:                      "not valid JSON",
	`{"version":2,"new":1}`:                "upgrade the site",
	`{"version":1,"key":"other"}`:          `unknown field "key"`,
	`{"version":1,"carrier":["plain"]}`:    `unknown field "carrier"`,
	`{"version":1,"split":{"redirect":1}}`: `unknown field "redirect"`,
	`{"version":1,"routes":["0.0.0.0/0"]}`: "length 8 or more",
	`{"version":1,"routes":[""]}`:          "is not a prefix",
	`{"version":1,"adopt":{"servers":[{"server":"127.0.0.1:22"}]}}`: "remote server",
	`{"version":1,"adopt":{"servers":[{"server":"192.0.2.1:0"}]}}`:  "remote server",
	`{"version":1,"adopt":{"servers":[{"key":"/etc/shadow"}]}}`:     `unknown field "key"`,
	`{"version":1,"adopt":{"from":["10.1.0.1/24"]}}`:                "not a subnet",
	`{"version":1,"reach":["10.1.0.0/24"]}`:                         `unknown field "reach"`,
	`{"version":1,"window":"2h"}`:                                   "between 0 and 1h",
	`{"version":1,"hubs":[{"name":"../x"}]}`:                        "expected a letter or digit",
}

func TestInvalidDocuments(t *testing.T) {
	for text, want := range invalidDocuments {
		if _, err := newDocument([]byte(text)).decode(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// FuzzDocument checks that no document changes a key outside the list.
func FuzzDocument(f *testing.F) {
	for text := range invalidDocuments {
		f.Add([]byte(text))
	}
	f.Add(hubDocument("routes = '10.3.0.0/24'\nsplit.window = '1s'" + hubTable("b", 2)).text)
	local := siteConfig("", "")
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := newDocument(b).decode()
		if err != nil {
			return
		}
		m := merge(local, s, Host{HasStack: true})
		m.Profile, m.Split, m.Peers = local.Profile, local.Split, local.Peers
		m.Window, m.Quiet, m.AckWait, m.PingWait = local.Window, local.Quiet, local.AckWait, local.PingWait
		m.Protocols, m.Adopted, m.AdoptedFrom = local.Protocols, nil, nil
		if !reflect.DeepEqual(m.Config, local) {
			t.Errorf("%s gives %+v", b, m.Config)
		}
	})
}

// TestDocumentsKeepTheirText pins the text of a document. Another hash would make every site
// try its settings again when its hub is upgraded.
func TestDocumentsKeepTheirText(t *testing.T) {
	d := hubDocument(`serial = 4
routes = ['10.3.0.1', '10.2.0.0/24']
reach = ['10.4.0.0/24']
protocols = ['MQTT@11883']
profile = 'metered'
window = '1s'
quiet = '0'
ack_wait = '20ms'
ping_wait = '90s'
split = { enabled = false, window = '9s', confirm_window = '2s', urgent = 'a/<b>', server = '10.2.0.1:1', heartbeat = '2m' }` + hubTable("a", 1))
	const want = `{"version":1,"serial":4,` +
		`"hubs":[{"name":"a","fingerprint":["0400000-0000000-0000000-0000000-0000000-0000000-0000000-001MZJ7"],"endpoint":"gw:1"}],` +
		`"routes":["10.2.0.0/24","10.3.0.1/32"],"profile":"metered",` +
		`"window":"1s","quiet":"0s","ack_wait":"20ms","ping_wait":"1m30s",` +
		`"split":{"enabled":false,"window":"9s","confirm_window":"2s","urgent":["a/\u003cb\u003e"],"server":["10.2.0.1:1"],"heartbeat":"2m0s"},` +
		`"protocols":["mqtt@11883"]}`
	if string(d.text) != want {
		t.Errorf("the document is\n%s, want\n%s", d.text, want)
	}
	if again := Encode(must(d.decode()), nil); again.ID() != d.ID() {
		t.Errorf("decoding and encoding gives %s", again.text)
	}
	if got := hubDocument("routes = []\nsplit.urgent = []").text; string(got) != `{"version":1,"split":{"enabled":true}}` {
		t.Errorf("empty lists give %s", got)
	}
}
