package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const fleetConfig = `key = "hub.key"
control = "hub.sock"
listen = %[1]q
peers_dir = "peers"
state_file = "state"
terminate = { prefixes = ["10.2.0.10"], map = { "10.2.0.10:1883" = %[2]q } }
enrol = { directory = "invitations", endpoint = %[1]q, pool = "10.98.0.0/16", routes = "10.2.0.0/24" }
vm = { address = "10.7.0.1/24", directory = "ports" }
`

// A fleet is a pair whose hub keeps its peers in files and enrols further sites.
type fleet struct {
	*pair
	token string // token admits two sites.
}

// checkFleet upgrades a hub and requires it to use everything that the old release has stored.
// Each build also joins the other's hub, with a token from the old release.
func checkFleet(t *testing.T, old, next *build) []string {
	var breaks report
	f := newFleet(t, old, next)
	joinOld, joinNext := f.joiner(t, old), f.joiner(t, next)
	hub := f.start(t, old, "hub")
	site, err := f.connect(t, old)
	must(t, err)
	breaks.add("joining an old hub", joinNext("first"))
	before := f.inventory(t, old)
	hub.stop()
	site.stop()

	// Only the record of the files in effect keeps this older file from replacing the site's.
	rival := fmt.Sprintf("fingerprint = %q\nallowed = \"10.99.0.1\"\n", old.keygen(t, f.path("rival.key")))
	must(t, os.Chtimes(writeFile(t, f.dir, "peers/rival.toml", rival), time.Time{}, time.Unix(1e9, 0)))
	lastAddress := f.listenAsSite(t)
	f.start(t, next, "hub")
	lastAddress.SetDeadline(time.Now().Add(hangGuard))
	_, _, err = lastAddress.ReadFrom(make([]byte, 1500))
	breaks.add("notifying the site in the state file", err)
	if diff := cmp.Diff(before, f.inventory(t, next)); diff != "" {
		return append(breaks, "peers, ports and invitations"+detail+diff)
	}
	_, err = f.connect(t, old)
	breaks.add("traffic of a peer file", err)

	breaks.add("repeating a join", joinNext("first"))
	breaks.add("joining a new hub", joinOld("second"))
	breaks.add("repeating an old join", joinNext("second"))
	if after := f.inventory(t, next); len(after.Peers) != len(before.Peers)+1 || after.Invitation.Used != 2 {
		breaks.add("the last use of an invitation", fmt.Errorf("the hub has %+v", after))
	}

	// The old release reads a new peer file.
	for i, flags := range [][]string{nil, {"--budget", "5 MB"}} {
		name := fmt.Sprint("added", i)
		add := []string{"peer", "add", name, "-c", f.path("hub.toml"), "--allowed", fmt.Sprint("10.97.0.", i), "--fingerprint", next.keygen(t, f.path(name+".key"))}
		_, err := next.sheaf(append(add, flags...)...)
		must(t, err)
		out, _ := run(t.Context(), "", "sh", "-c", `"$0" up --check -c "$1" 2>&1 | grep -F "$2"`, old.program, f.path("hub.toml"), name+".toml")
		if out != "" {
			breaks.add("a new peer file at an old hub", fmt.Errorf("with %q: %q", flags, out))
		}
	}
	return breaks
}

// newFleet lets old write a peer file for the pair's site, and an invitation.
func newFleet(t *testing.T, old, next *build) *fleet {
	f := &fleet{pair: newPair(t, old, next, "quic")}
	config := writeFile(t, f.dir, "hub.toml", fmt.Sprintf(fleetConfig, f.listen, echoServer(t, nil)))
	writeFile(t, f.dir, "ports/nic.toml", fmt.Sprintf("at = %q\n", "stream:"+f.path("nic")))
	_, err := old.sheaf("peer", "add", "site", "-c", config, "--fingerprint", f.siteFingerprint, "--allowed", "10.99.0.1", "--reach", "10.2.0.10:1883")
	must(t, err)
	f.token, err = old.sheaf("invite", "pump", "-c", config, "--uses", "2", "--subnet", "192.168.77.0/24", "--map", "10.128.0.0/16")
	must(t, err)
	return f
}

// joiner returns a function with which a build enrols the site whose files are in a directory.
func (f *fleet) joiner(t *testing.T, b *build) func(dir string) error {
	return f.joinerFrom(t, b, "testdata/join/main.go")
}

// joinerFrom is joiner with the given program.
func (f *fleet) joinerFrom(t *testing.T, b *build, mainFile string) func(dir string) error {
	source, err := filepath.Abs(mainFile)
	must(t, err)
	// Go does not link the program again for the next check, because its path stays the same.
	program := filepath.Join(filepath.Dir(b.program), filepath.Base(filepath.Dir(source)))
	b.goBuild(t, "-o", program, source)
	return func(dir string) error {
		ctx, cancel := context.WithTimeout(t.Context(), hangGuard)
		defer cancel()
		_, err := run(ctx, "", program, f.token, f.path(dir+"/sheaf.toml"))
		return err
	}
}

// listenAsSite opens the address that the old hub has stored for the site.
func (f *fleet) listenAsSite(t *testing.T) *net.UDPConn {
	var state struct {
		Peers map[string]struct{ Remote netip.AddrPort }
	}
	must(t, json.Unmarshal([]byte(readFile(t, f.path("state"))), &state))
	remote := state.Peers["site"].Remote
	if !remote.Addr().IsLoopback() {
		t.Fatalf("the state file has %+v", state)
	}
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(remote))
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// An inventory is what a running hub has read from its files.
type inventory struct {
	Peers []struct {
		Name, Fingerprint string
		Allowed           []string
	}
	Ports      []struct{ Name, At string }
	Invitation struct {
		ID, Name, Expires           string
		Uses, Used                  int
		Subnets, Map, Routes, Reach []string
	}
}

func (f *fleet) inventory(t *testing.T, b *build) (v inventory) {
	list := func(command string) []byte {
		out, err := b.sheaf(append(strings.Fields(command), "--json", "-c", f.path("hub.toml"))...)
		must(t, err)
		return []byte(out)
	}
	must(t, json.Unmarshal(list("peer list"), &v))
	must(t, json.Unmarshal(list("port list"), &v.Ports))
	must(t, json.Unmarshal(list("invite --list"), &v.Invitation))
	if b.isReleased && (len(v.Peers) == 0 || len(v.Ports) == 0 || v.Invitation.ID == "") {
		t.Fatalf("the lists were not understood: %+v", v)
	}
	return v
}
