package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tunnel"
)

// addSite adds the peer site-N, and returns the path of its file.
func (h stoppedHub) addSite(n byte, flags string) string {
	h.t.Helper()
	h.sheaf(fmt.Sprintf("peer add site-%d --allowed 10.99.1.%[1]d --fingerprint %v %s", n, tunnel.Fingerprint{n}, flags), true)
	return filepath.Join(h.dir, "peers", fmt.Sprintf("site-%d.toml", n))
}

func TestPeerAddUsesTheReachOfNewSites(t *testing.T) {
	h := newStoppedHub(t, "")
	earlier := clitest.ReadText(t, h.addSite(1, ""))
	path := filepath.Join(h.dir, "sheaf.toml")
	clitest.WriteText(t, path, clitest.ReadText(t, path)+"reach = ['10.99.0.1:1883']\n")
	if now := clitest.ReadText(t, h.addSite(1, "")); now != earlier {
		t.Errorf("an existing peer has become:\n%s", now)
	}
	clitest.WantWords(t, clitest.ReadText(t, h.addSite(2, "")), "reach = ['10.99.0.1:1883']")
	clitest.WantWords(t, clitest.ReadText(t, h.addSite(3, "--reach local")), "reach = ['local']")
}

func TestSubnetsAreAddedAndRemoved(t *testing.T) {
	h := newStoppedHub(t, fmt.Sprintf("[[peer]]\nname = 'table'\nallowed = ['10.99.0.9'] # Ours.\nfingerprint = %q\n", tunnel.Fingerprint{9}))
	file := h.addSite(1, "")
	texts := func() string {
		return clitest.ReadText(t, file) + clitest.ReadText(t, filepath.Join(h.dir, "sheaf.toml"))
	}
	before := texts()
	for range 2 {
		h.sheaf("peer add-subnet site-1 192.168.1.0/24 --map 198.18.0.0/16", true, "sees as 198.18.0.0/24", "join --refresh")
		h.sheaf("peer add-subnet table 192.168.1.0/24 --map 198.18.0.0/16", true, "sees as 198.18.1.0/24")
		h.sheaf("peer add-subnet site-1 192.168.2.0/24 --map 198.18.0.0/16", true, "sees as 198.18.2.0/24")
		h.sheaf("peer add-subnet table 198.19.0.0/24", true, "table now has the subnet 198.19.0.0/24.")
	}
	h.sheaf("invite next --subnet 198.19.1.0/24", true)
	for line, want := range map[string]string{
		"add-subnet site-1 198.19.0.0/25":                      "of the peer table",
		"add-subnet site-1 198.19.1.0/24":                      "of the invitation next",
		"add-subnet site-1 10.99.7.0/24":                       "the tunnel addresses",
		"add-subnet site-1 192.168.1.0/24":                     "already has",
		"add-subnet site-1 192.168.3.1/24":                     "did you mean 192.168.3.0/24",
		"add-subnet site-1 192.168.3.0/24 --map 198.18.0.0/23": "is taken",
		"add-subnet site-1 192.168.3.0/24 --map 198.18.9.0/25": "too small",
		"add-subnet site-1 192.168.3.0/24 --map fd00::/16":     "IP version",
		"add-subnet absent 192.168.3.0/24":                     "there is no site",
		"remove-subnet site-1 10.99.1.1":                       "it has 192.168.1.0/24, 192.168.2.0/24",
	} {
		h.sheaf("peer "+line, false, want)
	}
	for _, subnet := range []string{"site-1 192.168.1.0/24", "site-1 198.18.2.0/24", "table 192.168.1.0/24", "table 198.19.0.0/24"} {
		h.sheaf("peer remove-subnet "+subnet, true, "no longer has")
	}
	if after := texts(); after != before {
		t.Errorf("the files have become:\n%s", after)
	}
}

func TestPublicSubnetNeedsAMapForItsDirectPath(t *testing.T) {
	h := newStoppedHub(t, "")
	h.addSite(1, "")
	h.sheaf("invite next --subnet 2001:db8:2::/64", true, "only through the tunnel", "--map fd73:6865::/32", "DDS and OPC UA")
	h.sheaf("peer add-subnet site-1 2001:db8:1::/64", true, "only through the tunnel", "--map fd73:6865::/32")
	h.sheaf("peer remove-subnet site-1 2001:db8:1::/64", true)
	h.sheaf("peer add-subnet site-1 2001:db8:1::/64 --map fd73:6865::/32", true, "sees as fd73:6865::/64")
}

// The command edits a copy of the configuration, which the running hub does not read.
func TestUnappliedSubnetChangeIsRestored(t *testing.T) {
	pair := clitest.NewPair(t, "127.0.0.1:1")
	running := clitest.Edited(t, pair.Broker, `"10.99.0.1/32"`, `"10.99.0.1/32", "10.1.0.0/24"`)
	other := clitest.Edited(t, running)
	before := clitest.ReadText(t, other)
	started(t, running)
	f := &testFleet{Pair: pair, t: t}
	eventually(t, "the hub", func() bool { return sheaf(t, nil, "route", "list", "-c", running).Code == cli.ExitOK })

	f.run(other, "peer remove-subnet clients 10.1.0.0/24", cli.ExitUnusable, "has not applied the change", "taken back")
	if after := clitest.ReadText(t, other); after != before {
		t.Errorf("the file has become:\n%s", after)
	}

	f.run(running, "peer remove-subnet clients 10.1.0.0/24", cli.ExitOK, "no longer has")
	if after := clitest.ReadText(t, running); strings.Contains(after, "10.1.0.0/24") {
		t.Errorf("the applied change is not saved:\n%s", after)
	}
}

func TestSubnetsOfASiteAreLimited(t *testing.T) {
	h := newStoppedHub(t, "")
	h.addSite(1, "")
	for i := range config.MaxEnrolPrefixes + 1 {
		h.sheaf(fmt.Sprintf("peer add-subnet site-1 198.18.%d.0/24", i), i < config.MaxEnrolPrefixes)
	}
}

func TestSetRoutesNamesThoseThatItDrops(t *testing.T) {
	h := newStoppedHub(t, "")
	h.sheaf("set", true, "routes 10.99.0.1/32 default")
	h.sheaf("set routes=10.3.0.0/24", true, "no longer include 10.99.0.1/32", "sudo sheaf set routes+=10.99.0.1/32")
	h.sheaf("set routes+=10.99.0.1/32", true, "routes 10.3.0.0/24,10.99.0.1/32")
}

func TestSetReachPermitsAndRoutes(t *testing.T) {
	f := newTestFleet(t, consent, "")
	clitest.WriteText(t, f.Broker, strings.Replace(clitest.ReadText(t, f.Broker), "[terminate]", "reach = []\n[terminate]", 1))
	f.run(f.Broker, "set routes=10.2.0.0/24", cli.ExitOK, "reach at the hub excludes 10.2.0.0/24")
	f.run(f.Broker, "set reach+=10.2.0.0/24,10.3.0.0/24", cli.ExitOK, "In effect: 1 site")
	f.connect()
	f.run(f.Clients, "route list", cli.ExitOK, "10.2.0.0/24", "10.3.0.0/24")
	f.run(f.Broker, "set --unset reach", cli.ExitOK, "In effect: 1 site")
	if routes := f.run(f.Clients, "route list", cli.ExitOK); strings.Contains(routes, "10.3.0.0/24") {
		t.Errorf("the site still has:\n%s", routes)
	}
}
