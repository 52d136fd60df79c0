package settings

import (
	"fmt"
	"net/netip"
	"reflect"
	"testing"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// siteConfig returns a site with top-level keys, and text that continues its hub's table.
func siteConfig(keys, text string) *config.Config {
	return must(config.Parse(fmt.Appendf(nil, "key = 'k'\nsettings_from = 'hub'\ntun.address = '10.99.0.2'\n%s\n"+
		"[[peer]]\nname = 'hub'\nendpoint = '192.0.2.1:1'\nallowed = '10.2.0.0/24'\nfingerprint = %q\n%s", keys, tunnel.Fingerprint{1}, text)))
}

// hubDocument encodes text that continues a hub's [sites] table.
func hubDocument(text string) *Document {
	return Encode(must(config.Parse([]byte("key = 'k'\nlisten = ':1'\ntun.address = '10.99.0.1'\n[split]\n[sites]\n"+text))).Sites, nil)
}

func hubTable(name string, key byte) string {
	return fmt.Sprintf("\n[[sites.hub]]\nname = %q\nendpoint = 'gw:%d'\nfingerprint = %q\n", name, key, tunnel.Fingerprint{key})
}

func describe(m merged) string {
	text := fmt.Sprint(m.kept.Names(), " ", m.Times().Window)
	if m.Split != nil {
		window, confirm := m.SplitWindows()
		text += fmt.Sprint(" split ", window, " ", confirm, " ", m.Split.Urgent)
	}
	for _, p := range m.Peers {
		text += fmt.Sprintf("; %s/%s %s %v %v", p.Name, p.Group, p.Endpoint, config.List(p.Allowed), p.Reach)
	}
	return text
}

func TestMerge(t *testing.T) {
	const own, replace = "; hub/ 192.0.2.1:1 [10.2.0.0/24] []", "settings_replace = ['routes']"
	other := fmt.Sprintf("[[peer]]\nname = 'x'\nendpoint = 'x:1'\nallowed = '10.5.0.0/16'\nfingerprint = %q", tunnel.Fingerprint{9})
	host := Host{HasStack: true}
	host.Addresses = []netip.Addr{netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.99.0.2")}
	host.LANs = []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24"), netip.MustParsePrefix("10.6.0.0/16")}
	host.Routers = []netip.Addr{netip.MustParseAddr("100.64.0.1")}
	for _, test := range []struct{ keys, text, hub, want string }{
		{"", "", "", "[] 5ms" + own},
		{"", "", "profile = 'metered'", "[] 20ms" + own},
		{"profile = 'default'", "", "profile = 'metered'", "[profile] 5ms" + own},
		{"window = '0'", "", "window = '9ms'", "[window] 0s" + own},
		{"window = '9ms'", "", "window = '9ms'", "[] 9ms" + own},

		{"", "", "routes = '10.3.0.0/24'", "[routes] 5ms; hub/ 192.0.2.1:1 [10.3.0.0/24 10.2.0.0/24] []"},
		{replace, "", "routes = ['10.3.0.0/24', '10.99.0.0/16', 'fd00::/64']", "[] 5ms; hub/ 192.0.2.1:1 [10.3.0.0/24 10.99.0.0/16] []"},
		{replace, "", "routes = ['10.1.0.0/16', '192.0.2.0/24']", "[routes] 5ms" + own},
		{replace, "", "routes = ['10.1.0.2/31', '10.6.0.0/16', '10.6.1.0/24', '100.64.0.1', '100.64.0.0/24']", "[routes] 5ms" + own},
		{replace, "", "routes = '10.6.0.0/15'", "[] 5ms; hub/ 192.0.2.1:1 [10.6.0.0/15] []"},
		{replace, other, "routes = ['10.2.0.0/24', '10.5.1.0/24']", "[routes] 5ms" + own + "; x/ x:1 [10.5.0.0/16] []"},

		{"", "reach = ['gateway']", hubTable("b", 2) + hubTable("hub", 3), "[] 5ms; b/hub gw:2 [10.2.0.0/24] [gateway]; hub/hub gw:3 [10.2.0.0/24] [gateway]"},
		{"settings_replace = []", "", hubTable("hub", 2), "[hub] 5ms" + own},

		{"", "", "split.window = '9s'", "[] 5ms split 9s 200ms []" + own},
		{"split.window = '1s'", "", "split = { window = '9s', confirm_window = '2s', urgent = 'a/#' }", "[split] 5ms split 1s 2s [a/#]" + own},
		{"", "[split]", "split.enabled = false", "[] 5ms" + own},
		{"", "[split]\nheartbeat = '9s'", "split.enabled = false", "[split] 5ms split 5ms 5ms []" + own},
		{"", "[[tls]]\nserver = ['10.1.0.9:8883']\ncertificate = 'c'\nprivate_key = 'k'\nto = '10.1.0.9:1883'", "[sites.split]", "[split] 5ms" + own},
	} {
		local := siteConfig(test.keys, test.text)
		m := merge(local, must(hubDocument(test.hub).decode()), host)
		if got := describe(m); got != test.want {
			t.Errorf("%+v:\n got %s", test, got)
		}
		if _, err := config.NewPeerIndex(m.Config, tunnel.Fingerprint{}); err != nil || !reflect.DeepEqual(local, siteConfig(test.keys, test.text)) {
			t.Errorf("%+v: the result is invalid, or the site's configuration was modified: %v", test, err)
		}
	}
	if got := describe(merge(siteConfig("", ""), must(hubDocument("[sites.split]").decode()), Host{})); got != "[] 5ms split 5ms 5ms []"+own {
		t.Errorf("the slim build has %s", got)
	}
	m := merge(siteConfig("split.redirect = 4748", ""), must(hubDocument("split = { window = '9s', server = '10.1.0.9:22' }").decode()), Host{})
	if got := describe(m); got != "[split] 5ms split 9s 200ms []"+own || m.Split.Servers != nil {
		t.Errorf("the slim build has %s for the servers %q", got, m.Split.Servers)
	}
	m = merge(siteConfig("split.redirect = 4748", ""), must(hubDocument("split.enabled = false").decode()), Host{})
	if m.kept != 0 || m.Split == nil || m.Split.Redirect != 4748 {
		t.Errorf("without split mode, the slim build keeps %q and has the table %v", m.kept.Names(), m.Split)
	}
}

func TestMergeProtocolsAtASlimSite(t *testing.T) {
	hub := must(hubDocument("protocols = ['MQTT@11883']").decode())
	for keys, want := range map[string]string{
		"protocols = ['nats@14222']":                        "[mqtt@11883 nats@14222] []",
		"protocols = ['nats@11883']":                        "[nats@11883] [protocols]",
		"split.redirect = 4748":                             "[mqtt@11883] []",
		"split.redirect = 4748\nprotocols = ['auto@11883']": "[mqtt@11883 auto@11883] []",
	} {
		m := merge(siteConfig(keys, ""), hub, Host{})
		if got := fmt.Sprint(m.Protocols, m.kept.Names()); got != want {
			t.Errorf("%s: got %s, want %s", keys, got, want)
		}
	}
}
