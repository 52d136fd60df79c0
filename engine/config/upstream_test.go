package config

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestUpstreamMistakes(t *testing.T) {
	const (
		server    = "server = ['10.2.0.10:8883']\n"
		upstream  = "[[upstream]]\n" + server + "to = 'broker.example.com:8883'\n"
		perDevice = upstream + "identities = 'devices'\n"
		front     = "[[tls]]\n" + server + "certificate = 'c'\nprivate_key = 'k'\n"
	)
	for _, test := range [][2]string{
		{upstream, "<nil>"},
		{upstream + front, "<nil>"},
		{perDevice + front + "client_ca = 'ca'", "<nil>"},
		{front + "to = 'localhost:1883'", "<nil>"},
		{"[[upstream]]\n", "server is missing"},
		{"[[upstream]]\n" + server, "to is missing"},
		{"[[upstream]]\n" + server + "to = 'mqtts://broker:8883'", "without a scheme"},
		{upstream + upstream, "appears twice"},
		{upstream + "plaintext = true", "<nil>"},
		{upstream + "plaintext = true\nca = 'ca'", "turns TLS off"},
		{upstream + "passthrough = true", "<nil>"},
		{upstream + "passthrough = true\nplaintext = true", "turns TLS off"},
		{upstream + "passthrough = true\n" + front, "leaves its TLS encrypted"},
		{front + "to = 'localhost:1883'\nalpn = ['mqtt']\npassthrough = true", "a server behind a peer"},
		{"[[tls]]\n" + server + "passthrough = true", "passthrough needs certificate"},
		{upstream + "server_name = 'broker:8883'", "without a port"},
		{upstream + "alpn = ['']", "1 to 255 bytes"},
		{upstream + "certificate = 'c'", "private_key is missing"},
		{upstream + "private_key = 'k'", "needs certificate"},
		{upstream + "[[tls]]\n" + server, "encrypted twice"},
		{upstream + front + "to = '127.0.0.1:1883'", "already has a backend"},
		{perDevice + "certificate = 'c'", "cannot be combined"},
		{perDevice, "needs verified devices"},
		{perDevice + front, "needs verified devices"},
		{perDevice + front + "client_ca = 'ca'\nclient_auth = 'request'", "needs verified devices"},
	} {
		if _, err := Parse([]byte(good(t) + test[0])); !strings.Contains(fmt.Sprint(err), test[1]) {
			t.Errorf("%s\ngot %v, want %q", test[0], err, test[1])
		}
	}
}

func TestIdentitiesNeedTheirOwnDirectory(t *testing.T) {
	dir := t.TempDir()
	c := Config{TLS: []TLS{{PrivateKey: filepath.Join(dir, "server.key")}}, Upstreams: []Upstream{{Identities: t.TempDir()}, {Identities: dir + "/."}}}
	for i, want := range []string{"<nil>", "also holds server.key"} {
		if _, err := c.OpenUpstream(i); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
