package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"sheaf/engine/config/configedit"
)

var formatField = regexp.MustCompile(`^(?:\{\s*"version":\s*|(?:#.*\n)*version = )(\d+)`)

// requireFormat makes sure that the old release has written the format that a check is meant for.
func (p *pair) requireFormat(t *testing.T, pattern string, version int) {
	t.Helper()
	paths, _ := filepath.Glob(p.path(pattern))
	if !slices.ContainsFunc(paths, func(path string) bool {
		field := formatField.FindStringSubmatch(readFile(t, path))
		return field != nil && field[1] == strconv.Itoa(version)
	}) {
		t.Fatalf("no file %s has format %d: %v", pattern, version, paths)
	}
}

// command runs a command of the hub, which must succeed, and returns its output.
func (f *fleet) command(t *testing.T, b *build, args ...string) string {
	t.Helper()
	out, err := b.sheaf(append(args, "-c", f.path("hub.toml"))...)
	must(t, err)
	return out
}

// difference returns an error that shows how two values differ, or nil.
func difference[T any](before, after T) error {
	if diff := cmp.Diff(before, after, cmpopts.EquateApproxTime(time.Second)); diff != "" {
		return errors.New(diff)
	}
	return nil
}

// A billList has the stored parts of the bills, and leaves out the forecasts.
type billList struct {
	Peers []struct {
		Name, Heard string
		Bill        struct {
			Month, Currency string
			Link            uint64  `json:"bytes_link"`
			Plain           uint64  `json:"bytes_plain"`
			Price           float64 `json:"price_per_gb"`
			Budget          uint64  `json:"budget_bytes"`
		}
	}
}

// checkBills requires next to show the same bills as old does after a restart.
func checkBills(t *testing.T, old, next *build) []string {
	f := newFleet(t, old, next)
	must(t, os.Remove(f.path("peers/site.toml")))
	f.command(t, old, "peer", "add", "site", "--fingerprint", f.siteFingerprint, "--allowed", "10.99.0.1",
		"--reach", "10.2.0.10:1883", "--budget", "5 MB", "--price", "4 EUR/GB")
	hub := f.start(t, old, "hub")
	site, err := f.connect(t, old)
	must(t, err)
	site.stop()
	hub.stop()
	f.requireFormat(t, "hub.bills", 1)
	f.requireFormat(t, "peers/site.toml", 3)

	list := func(b *build) (l billList) {
		defer f.start(t, b, "hub").stop()
		must(t, json.Unmarshal([]byte(f.command(t, b, "peer", "list", "--json")), &l))
		return l
	}
	before := list(old)
	if p := before.Peers[0]; p.Heard == "" || p.Bill.Plain == 0 || p.Bill.Price == 0 || p.Bill.Budget == 0 {
		t.Fatalf("the list was not understood: %+v", before)
	}
	var breaks report
	upgraded := list(next)
	breaks.add("upgrade", billDifference(before, upgraded))
	breaks.add("rollback", billDifference(upgraded, list(old)))
	return breaks
}

// billDifference compares the bills before and after a restart.
func billDifference(before, after billList) error {
	after.Peers = slices.Clone(after.Peers)
	for i := range min(len(before.Peers), len(after.Peers)) {
		// A hub that starts sends a few bytes to its sites' last addresses.
		if link, least := &after.Peers[i].Bill.Link, before.Peers[i].Bill.Link; *link >= least && *link < least+least/10 {
			*link = least
		}
	}
	return difference(before, after)
}

// checkAddresses requires next to honour old's invitation for new hardware, and not to assign an
// address that only old's record knows of.
func checkAddresses(t *testing.T, old, next *build) []string {
	const used = "10.98.0.2"
	f := newFleet(t, old, next)
	join, invitation := f.joiner(t, next), f.token
	f.command(t, old, "peer", "add", "former", "--fingerprint", old.keygen(t, f.path("former.key")), "--allowed", used)
	hub := f.start(t, old, "hub")
	must(t, join("first"))
	f.command(t, old, "peer", "remove", "former")
	replacement := f.command(t, old, "invite", "--replace", "pump-1")
	hub.stop()
	f.requireFormat(t, "invitations/assigned", 1)
	f.requireFormat(t, "invitations/*/invitation", 2)

	var breaks report
	defer f.start(t, next, "hub").stop()
	for _, site := range []struct{ what, token, address string }{
		{"a replacement", replacement, "10.98.0.1/32"},
		{"a new site", invitation, "10.98.0.3/32"},
	} {
		f.token = site.token
		err := join(site.what)
		if err == nil {
			if config := readFile(t, f.path(site.what+"/sheaf.toml")); !strings.Contains(config, site.address) {
				err = fmt.Errorf("it did not get %s:\n%s", site.address, config)
			}
		}
		breaks.add(site.what, err)
	}
	return breaks
}

// checkSubnets requires next to refuse the subnets that old has refused. Each gateway runs in a new
// network namespace, so it finds no routes, as after a reboot.
func checkSubnets(t *testing.T, old, next *build) []string {
	f := newFleet(t, old, next)
	f.launcher = []string{"unshare", "--map-root-user", "--net"}
	if _, err := run(t.Context(), "", f.launcher[0], append(f.launcher[1:], "sh", "-c", ": <>/dev/net/tun")...); err != nil {
		t.Skipf("needs user namespaces and /dev/net/tun: %v", err)
	}
	writeFile(t, f.dir, "hub.toml", tunConfig)
	f.command(t, old, "peer", "add", "former", "--fingerprint", old.keygen(t, f.path("former.key")), "--allowed", "10.3.0.0/24")
	type subnet struct {
		Prefix, Reason, Peer string
		Until                time.Time
	}
	list := func(b *build) (subnets []subnet) {
		must(t, json.Unmarshal([]byte(f.command(t, b, "route", "refused", "--json")), &subnets))
		return subnets
	}
	hub := f.start(t, old, "hub")
	f.command(t, old, "peer", "remove", "former")
	before := list(old)
	hub.stop()
	f.requireFormat(t, "state.subnets", 1)
	if !slices.ContainsFunc(before, func(s subnet) bool { return s.Peer == "former" && !s.Until.IsZero() }) {
		t.Fatalf("the list was not understood: %+v", before)
	}

	defer f.start(t, next, "hub").stop()
	var breaks report
	breaks.add("upgrade", difference(before, list(next)))
	return breaks
}

const tunConfig = `key = "hub.key"
control = "hub.sock"
listen = ":4747"
peers_dir = "peers"
state_file = "state"
tun = { address = "10.98.255.254/32" }
enrol = { directory = "invitations", endpoint = "192.0.2.1:4747", pool = "10.98.0.0/17", routes = "10.2.0.0/24" }
`

var commentLine = regexp.MustCompile(`(?m)^#.*\n`)

// checkJoinFacts requires each build to recognise a site that the other build has joined, by its stored facts alone.
// The configuration loses its comments.
func checkJoinFacts(t *testing.T, old, next *build) []string {
	var breaks report
	f := newFleet(t, old, next)
	f.start(t, old, "hub")
	joinOld, joinNext := f.joiner(t, old), f.joiner(t, next)
	for i, step := range []struct {
		name         string
		join, repeat func(dir string) error
	}{{"upgrade", joinOld, joinNext}, {"rollback", joinNext, joinOld}} {
		subnet := fmt.Sprintf("192.168.%d.0/24", 78+i)
		config, stored := step.name+"/sheaf.toml", step.name+"/sheaf.join"
		f.token = f.command(t, old, "invite", step.name, "--subnet", subnet, "--reach", "10.2.0.10:1883")
		must(t, step.join(step.name))
		f.requireFormat(t, stored, 1)
		writeFile(t, f.dir, config, commentLine.ReplaceAllString(readFile(t, f.path(config)), ""))

		facts, err := configedit.ReadJoinFacts(f.path(config))
		breaks.add(step.name+": reading the file", err)
		got := fmt.Sprint(facts.Name, facts.Invited().LANs, facts.Invited().Brokers)
		breaks.add(step.name+": the facts", difference(step.name+"["+subnet+"] [10.2.0.10:1883]", got))
		breaks.add(step.name+": repeating the join", step.repeat(step.name))
		repeated, err := configedit.ReadJoinFacts(f.path(config))
		breaks.add(step.name+": reading the file after that", err)
		breaks.add(step.name+": the facts after that", difference(fmt.Sprint(facts.Invited()), fmt.Sprint(repeated.Invited())))
	}
	return breaks
}
