package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSiteTLS(t *testing.T) {
	const split, subnet, server = "[split]", "10.2.0.0/24", `"10.2.0.10:8883"`
	for _, test := range []struct{ tables, allowed, server, keys, backend, fault string }{
		{split, subnet, server, `to = "10.2.0.10:1883"`, "10.2.0.10:1883", ""},
		{split, subnet, server, `to = "10.2.0.10:8883"`, "10.2.0.10:8883", ""},
		{split, "0.0.0.0/0", server, `to = "10.2.0.10:1883"`, "10.2.0.10:1883", ""},
		{split + "\n[tun]", "0.0.0.0/0", server, `to = "127.0.0.1:1883"`, "", ""},
		{split + "\n[terminate]\nprefixes = ['10.2.0.10/32']", subnet, server, "to = '127.0.0.1:1883'\nproxy = true", "", ""},
		{"", subnet, server, `to = "10.2.0.10:1883"`, "", "add [split]"},
		{split, subnet, server, "to = '10.2.0.10:1883'\nproxy = true", "", "does not believe a site"},
		{split, subnet, server, `to = "broker.example.com:1883"`, "", "expected the ADDR:PORT"},
		{split, subnet, server, `to = "192.0.2.1:1883"`, "", "expected the ADDR:PORT"},
		{split, subnet, server, "", "", "expected the ADDR:PORT"},
		{split, subnet, server + `, "10.1.0.1:8883"`, `to = "10.2.0.10:1883"`, "", "its own table"},
		{split, subnet, server, `to = "[fd00::1]:1883"`, "", "IP version"},
	} {
		var c Config
		text := fmt.Sprintf("%s\n[[peer]]\nallowed = [%q, 'fd00::/64']\n[[tls]]\nserver = [%s]\ncertificate = 'c'\nprivate_key = 'k'\n%s", test.tables, test.allowed, test.server, test.keys)
		if _, err := decode([]byte(text), &c); err != nil {
			t.Fatal(err)
		}
		err, backend := c.checkTLS(), ""
		if to := c.SiteTLSBackend(&c.TLS[0]); err == nil && to.IsValid() {
			backend = to.String()
		}
		if backend != test.backend || (err == nil) != (test.fault == "") || err != nil && !strings.Contains(err.Error(), test.fault) {
			t.Errorf("%+v: backend %q, %v", test, backend, err)
		}
	}
}
