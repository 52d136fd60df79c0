package config

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/tunnel"
)

func TestEnrolTable(t *testing.T) {
	const valid = `key = "key"
listen = ":4747"
peers_dir = "peers"
[tun]
address = "10.99.0.1/16"
[enrol]
directory = "invitations"
endpoint = "gw.example.net:4747"
pool = "10.99.0.0/16"
routes = "10.99.0.1"
`
	hubs := func(n int) (text string) {
		for i := range n {
			text += fmt.Sprintf("[[enrol.hub]]\nname = 'h%d'\nendpoint = 'h:1'\nfingerprint = '%v'\n", i, tunnel.Fingerprint{1, byte(i)})
		}
		return text
	}
	reach := func(n int) string { return "reach = [" + strings.Repeat("'local',", n) + "]\n" }
	if _, err := Parse([]byte(valid + reach(MaxEnrolPrefixes) + hubs(MaxEnrolHubs))); err != nil {
		t.Fatal(err)
	}
	for want, text := range map[string]string{
		"needs listen and peers_dir": strings.Replace(valid, "peers_dir", "#", 1),
		"directory is missing":       strings.Replace(valid, "directory", "#", 1),
		"routes is missing":          strings.Replace(valid, "routes", "#", 1),
		"line 8":                     strings.Replace(valid, "gw.example.net", "", 1),
		"one for each IP version":    strings.Replace(valid, `"10.99.0.0/16"`, `["10.99.0.0/16", "10.98.0.0/16"]`, 1),
		"encrypted transport":        "carrier = ['plain']\n" + valid,
		"at most 32":                 valid + reach(MaxEnrolPrefixes+1),
		"at most 12":                 valid + hubs(MaxEnrolHubs+1),
		"appears twice":              valid + hubs(1) + hubs(1),
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
