package clitest

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/testbed/porttest"
	"sheaf/netstack/firsthop"
	"sheaf/netstack/link"
	"sheaf/tunnel"
)

// GuestsConfig writes the configuration of a gateway with a guest m1, in a folder of its
// own, and returns its path.
func GuestsConfig(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "sheaf.toml")
	for _, d := range []string{"s", "ports"} {
		if err := os.Mkdir(filepath.Join(dir, d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	NewKey(t, filepath.Join(dir, "key"))
	WriteText(t, path, fmt.Sprintf(`key = "key"
listen = %q
control = "c"
[vm] # guests
address = ["10.1.0.1/24"]
directory = "ports"

# The first.
[[vm.port]]
name = "m1" # it
at = "vhost-user:s/m1"
address = "10.1.0.11"

# The peer.
[[peer]]
name = "a"
fingerprint = %q
allowed = ["10.2.0.0/24"]
`, porttest.Free(t), NewKey(t, filepath.Join(dir, "other"))))
	return path
}

// GuestsStatus is a status with ports in each state.
func GuestsStatus() *engine.Status {
	since := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
	at := func(name string) status.Port {
		return status.Port{
			Name: name,
			At:   "vhost-user:/s/" + name,
			Kind: config.KindVhostUser,
			From: "configuration",
		}
	}
	m1 := at("m1")
	m2 := at("m2")
	m3 := at("m3")
	m4 := at("m4")
	m1.MAC = "52:54:00:00:00:01"
	m1.Addresses = []netip.Addr{netip.MustParseAddr("10.1.0.11"), netip.MustParseAddr("fd01::11")}
	m1.Link = link.Status{Up: true, Since: since.Add(time.Minute), Connects: 2, Dropped: 3}
	m1.Counters = firsthop.Counters{
		Received: 20,
		Passed:   11,
		Sent:     1200,
		Group:    7,
		Local:    5,
		Spoofed:  firsthop.Spoofed{ARP: 2},
	}
	m1.RecentLosses = []string{"group", "no guest", "spoofed ARP"}
	m2.Link = link.Status{Fault: "no memory table:\nit is not shared", Since: since}
	m4.Link = link.Status{Connects: 1, Since: since}
	return &engine.Status{Since: since, Uptime: 2 * time.Minute, Guests: &status.Guests{
		Networks: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}, Ports: []status.Port{m1, m2, m3, m4},
		Faults: []string{"m5.toml: line 1\x07"}, Spoofed: 1,
	}}
}

// MQTTPublish returns a message with a short topic.
func MQTTPublish(topic string) string {
	return fmt.Sprintf("\x30%c\x00%c%sx", 3+len(topic), len(topic), topic)
}

// NewKey writes a new key to path and returns its fingerprint.
func NewKey(t *testing.T, path string) string {
	t.Helper()
	key, err := tunnel.GenerateKey()
	Must(t, err)
	Must(t, key.Save(path))
	return key.Fingerprint().String()
}

// A Pair describes two userspace gateways, one at the clients and one at the broker.
type Pair struct {
	Clients, Broker string // Clients and Broker are the configuration files.
	Control         string // Control is the control socket of the clients' gateway.
	Listen, Local   string // Listen is the tunnel endpoint, and Local is where clients connect.
	Prints          [2]string
}

// NewPair writes the configurations of a pair for a server.
func NewPair(t *testing.T, server string) *Pair {
	t.Helper()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	p := &Pair{
		Clients: file("clients.toml"), Broker: file("broker.toml"), Control: file("c.sock"),
		Listen: porttest.Free(t), Local: porttest.Free(t),
		Prints: [2]string{NewKey(t, file("clients.key")), NewKey(t, file("broker.key"))},
	}
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(p.Broker, fmt.Sprintf(`key = "broker.key"
listen = %q
control = %q
[[peer]]
name = "clients"
fingerprint = %q
allowed = ["10.99.0.1/32"]
[terminate]
prefixes = ["10.2.0.10/32"]
map = { "10.2.0.10:1883" = %q }
`, p.Listen, file("b.sock"), p.Prints[0], server))
	write(p.Clients, fmt.Sprintf(`key = "clients.key"
control = %q
address = ["10.99.0.1"]
[[peer]]
name = "broker"
fingerprint = %q
endpoint = %q
allowed = ["10.2.0.0/24"] # the servers
[[forward]]
from = "tcp:%s"
to = "10.2.0.10:1883"
`, p.Control, p.Prints[1], p.Listen, p.Local))
	return p
}

// Edited copies a configuration file within its directory, applying pairs of replacements.
func Edited(t *testing.T, path string, replace ...string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer(replace...).Replace(string(b))
	if text == string(b) && len(replace) > 0 {
		t.Fatalf("%q is not in\n%s", replace[0], text)
	}
	f, err := os.CreateTemp(filepath.Dir(path), "edited-*.toml")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
	return f.Name()
}

// JoinComment returns the comment with which a configuration alone can describe a site's invitation.
// Each argument is a list whose items are separated by spaces.
func JoinComment(lans, brokers, managed string) string {
	return `# For "sheaf doctor" (version 1): it was invited with the LANs [` + lans + "] and the brokers [" + brokers + "].\n" +
		`# For "sheaf bridge" (version 1): the hub makes the TLS connections for [` + managed + "]."
}
