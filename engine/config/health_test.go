package config

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/tunnel"
)

func TestHubSettings(t *testing.T) {
	peer := func(n byte, keys string) string {
		return fmt.Sprintf("\n[[peer]]\nname = 'p%d'\nfingerprint = '%v'\nallowed = '10.2.0.0/24'\n%s", n, tunnel.Fingerprint{n}, keys)
	}
	const site, endpoint = "tun.address = '10.99.0.1/24'\n", "endpoint = 'hub:1'\n"
	const hub, grouped = site + "listen = ':1'\n", endpoint + "group = 'g'"
	targets := func(n int) string { return "health.connect = [" + strings.Repeat("'b:1',", n) + "]\n" }
	for _, test := range []struct{ text, want string }{
		{site + peer(1, grouped) + peer(2, grouped), ""},
		{site + peer(1, grouped) + peer(2, endpoint), "the same group"},
		{site + peer(1, grouped) + peer(2, endpoint+"group = 'h'"), "the same group"},
		{hub + peer(1, "group = 'g'"), "group needs an endpoint"},
		{hub + "tun.routes = 'connected'", ""},
		{hub + "tun.routes = 'up'", "expected always or connected"},
		{hub + "tun.routes = 'connected'\ntun.fallback = 'route'", "unencrypted"},
		{hub + "tun.routes = 'connected'\ntun.fallback = 'plain'", "unencrypted"},
		{hub + "tun.routes = 'always'\ntun.fallback = 'plain'", "contradicts"},
		{site + targets(1) + peer(1, endpoint), "does not listen"},
		{hub + "health.connect = 'broker'", "expected HOST:PORT"},
		{hub + "[health]", "connect is missing"},
		{hub + targets(16) + "health.interval = '100ms'\nhealth.timeout = '100ms'", ""},
		{hub + targets(17), "at most 16"},
		{hub + targets(1) + "health.interval = '99ms'", "interval"},
		{hub + targets(1) + "health.timeout = '99ms'", "timeout"},
	} {
		_, err := Parse([]byte("key = 'k'\n" + test.text))
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s\ngot %v, want %q", test.text, err, test.want)
		}
	}
}
