package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sheaf/engine/version"
	"sheaf/internal/testbed/released"
)

// A release describes a published commit. The zero values describe the working tree.
type release struct {
	commit string
	// version is the number that the release reports, or empty if it has no version command.
	version string
	// basic marks a release with wire version 1 and without TLS, guests, status page or month file.
	basic bool
	// coreOnly marks a commit that has a supported wire version, but not all those features.
	coreOnly bool
}

// releases lists the published commits, oldest first. The package comment says which checks apply to each.
var releases = []release{
	{commit: "5566e05", basic: true},
	{commit: "c6558af", version: "0.1.0"},
	{commit: firstWithEnrolment, version: "0.1.0"},
	{commit: "7a216be", version: "0.2.0"},
	{commit: "03b5272", version: "0.3.0"},
	{commit: "b2455ea", version: "0.4.0"},
	{commit: "0b31ef2", version: "0.5.0"},
	{commit: "da02fac1", version: "0.6.0"},
	{commit: "ed8dd47a", version: "0.7.0"},
	{commit: "947bef49", version: "0.8.0"},
	{commit: "3fa27bd4", version: "0.9.0"},
	{commit: "440e4b96", version: "0.10.0"},
	{commit: "ca211012", version: "0.11.0"},
	{commit: "d03f318e", version: "0.12.0"},
	{commit: "47684ea9", version: "0.13.0"},
	{commit: "1d4371eb", version: "0.14.0"},
}

// firstWithEnrolment is the first release with enrolment, peer files and a state file. It shares its version with the one before.
const firstWithEnrolment = "789a015"

// isAtLeast reports whether r is the release with the given version or commit, or follows that release in the list.
// A commit that is not listed precedes all releases.
func (r release) isAtLeast(name string) bool {
	first := slices.IndexFunc(releases, func(listed release) bool { return listed.version == name || listed.commit == name })
	if first < 0 {
		panic("no release has the version or commit " + name)
	}
	return slices.ContainsFunc(releases[first:], func(listed release) bool { return listed.commit == r.commit })
}

// A mistake in the order would silently leave out checks.
func TestReleasesAreInOrder(t *testing.T) {
	for _, tt := range []struct {
		commit, name string
		want         bool
	}{
		{"c6558af", firstWithEnrolment, false},
		{"789a015", firstWithEnrolment, true},
		{"3fa27bd4", "0.10.0", false},
		{"440e4b96", "0.10.0", true},
		{"47684ea9", "0.2.0", true},
		{"ed3066b", "0.1.0", false},
	} {
		if got := (release{commit: tt.commit}).isAtLeast(tt.name); got != tt.want {
			t.Errorf("release %s is at least %s: got %v, want %v", tt.commit, tt.name, got, tt.want)
		}
	}

	byVersion := func(a, b release) int { return slices.Compare(parseVersion(t, a.version), parseVersion(t, b.version)) }
	if !slices.IsSortedFunc(releases[1:], byVersion) {
		t.Errorf("the releases are %v, want them in the order of their versions", releases)
	}
}

// parseVersion returns the three numbers of a version.
func parseVersion(t *testing.T, text string) []int {
	n := make([]int, 3)
	_, err := fmt.Sscanf(text+"\n", "%d.%d.%d\n", &n[0], &n[1], &n[2])
	must(t, err)
	return n
}

// A package manager upgrades only to a higher version.
func TestVersionIsNew(t *testing.T) {
	for _, r := range releases {
		if r.version != "" && slices.Compare(parseVersion(t, version.Number), parseVersion(t, r.version)) <= 0 {
			t.Errorf("release %s has version %s: raise version.Number, which is %s", r.commit, r.version, version.Number)
		}
	}
}

// A check returns one line for each way in which next breaks the users of old.
type check struct {
	name string
	run  func(t *testing.T, old, next *build) []string
}

var checks = []check{
	{"api", checkAPI}, {"fields", checkFields}, {"commands", checkCommands}, {"config", checkConfig},
	{"outputs", checkOutputs}, {"files", checkFiles}, {"fleet", checkFleet}, {"traffic", checkTraffic}, {"tls", checkTLS},
	{"bills", checkBills}, {"addresses", checkAddresses}, {"subnets", checkSubnets},
	{"settings", checkSettings}, {"split", checkSplit}, {"transfers", checkTransfers},
	{"refusal", checkRefusal}, {"set", checkSet}, {"identities", checkIdentities}, {"note", checkJoinNote},
	{"stop", checkStop}, {"strict", checkStrictIdentities}, {"tls-site", checkTLSSite}, {"bridge", checkBridge},
	{"facts", checkJoinFacts}, {"relay", checkBridgeRelay}, {"retained", checkRetained}, {"proofs", checkProofs},
	{"logs", checkLogs}, {"init", checkInit}, {"leases", checkLeases}, {"replicas", checkReplicas}, {"rootless", checkRootless},
}

// A report collects the result of a check.
type report []string

// add records a break unless err is nil.
func (r *report) add(what string, err error) {
	if err != nil {
		*r = append(*r, what+detail+err.Error())
	}
}

// A mix is a pair of gateways of which one runs the old release.
type mix struct {
	name      string
	hub, site *build
}

func mixes(old, next *build) []mix { return []mix{{"old hub", old, next}, {"old site", next, old}} }

// A handover passes the stored files of one build to another.
type handover struct {
	name           string
	writer, reader *build
}

func handovers(old, next *build) []handover {
	return []handover{{"upgrade", old, next}, {"rollback", next, old}}
}

// A set holds facts about a build, each of which users may rely on.
type set map[string]bool

// missingFrom returns the sorted facts that other lacks.
func (s set) missingFrom(other set) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(fact string) bool { return other[fact] })
}

func TestReleases(t *testing.T) {
	requireOptIn(t)
	tree := compile(t, release{}, "../..")
	for i, r := range releases {
		t.Run(r.commit, func(t *testing.T) {
			if i > 0 && i < len(releases)-2 {
				requireAllReleases(t)
			}
			old, accepted := compile(t, r, released.Checkout(t, r.commit)), acceptedBreaks(t, r)
			if out, err := old.sheaf("version"); (err == nil) != (r.version != "") || err == nil && !strings.Contains(out, " "+r.version+",") {
				t.Errorf("the release is listed with version %q, but prints %q, %v", r.version, out, err)
			}
			for _, c := range checks {
				t.Run(c.name, func(t *testing.T) {
					found := set{}
					for _, line := range c.run(t, old, tree) {
						id, _, _ := strings.Cut(line, detail)
						found[id] = true
						if !accepted[c.name][id] {
							t.Errorf("broken: %s %s", c.name, line)
						}
					}
					for _, id := range accepted[c.name].missingFrom(found) {
						t.Errorf("accepted, but no longer broken: %s %s", c.name, id)
					}
				})
			}
		})
	}
}

// Wire version 4 was never part of a release, but gateways that speak it are supported.
func TestWireVersion4(t *testing.T) {
	requireAllReleases(t)
	r := release{commit: "ed3066b", coreOnly: true}
	for _, line := range checkTraffic(t, compile(t, r, released.Checkout(t, r.commit)), compile(t, release{}, "../..")) {
		t.Error("broken:", line)
	}
}

// detail separates the stable part of a break, which an accepted list quotes, from its explanation.
const detail = " -- "

// upgradeGuide returns the text of the pages that the users of a release read before they upgrade.
func upgradeGuide(t *testing.T, r release) string {
	guide := readFile(t, "../../docs/reference/upgrade-steps.md")
	if r.isAtLeast("0.6.0") {
		return guide
	}
	return guide + readFile(t, "../../docs/reference/upgrading-before-0.6.md") + readFile(t, "../../docs/development/old-releases.md")
}

// acceptedBreaks returns the deliberate breaks of a release by the name of their check.
func acceptedBreaks(t *testing.T, r release) map[string]set {
	guide, section := upgradeGuide(t, r), ""
	accepted := map[string]set{}
	for _, c := range checks {
		accepted[c.name] = set{}
	}
	for line := range strings.Lines(readFile(t, "testdata/"+r.commit+".accepted")) {
		switch name, id, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case name == "" || name == "#":
		case name == "###":
			section = id
			if !strings.Contains(guide, "\n### "+section+"\n") {
				t.Errorf("the pages on upgrading from %s have no section %q", r.commit, section)
			}
		case section == "" || accepted[name] == nil:
			t.Errorf("%q must name a check and stand below a heading", line)
		default:
			accepted[name][id] = true
		}
	}
	return accepted
}

func TestAcceptedBreaksAreDocumented(t *testing.T) {
	for _, r := range releases {
		acceptedBreaks(t, r)
	}
}

// A copy of a release with one break of each kind must fail the check for that kind. The edits
// apply to a fixed commit, so they do not go stale.
func TestChecksCatchBreaks(t *testing.T) {
	requireAllReleases(t)
	breaks := []struct{ check, file, from, to, want string }{
		{"api", "engine/control.go", "func NewClient(path string)", "func NewClient(path string, _ ...int)", "engine.NewClient: changed"},
		{"fields", "engine/status.go", `json:"untaken"`, `json:"rejected"`, "untaken"},
		{"fields", "engine/status.go", `json:"unsplit"`, `json:"unsplit,omitempty"`, "unsplit is always present"},
		{"fields", "engine/config.go", `toml:"ping_wait"`, `toml:"ping_delay"`, "ping_wait"},
		{"commands", "tools/sheaf/main.go", "newBugreport(), ", "", "sheaf bugreport"},
		{"commands", "tools/sheaf/up.go", `"config", "c"`, `"config", "f"`, "sheaf up -c"},
		{"config", "engine/config_values.go", "n >= 1 &&", "n >= 4 &&", "older.toml"},
		{"outputs", "tools/replay/carrier.go", `json:"bytes_wire"`, `json:"bytes_wire,string"`, "replay.bytes_wire"},
		{"outputs", "engine/metrics.go", `"peer_up"`, `"peer_alive"`, "sheaf_peer_up"},
		{"outputs", "engine/metrics.go", `"lane", "criterion"`, `"lane", "rule"`, "sheaf_similarity_hits_total"},
		{"outputs", "engine/metrics.go", `direction, "wire"`, `direction, "link"`, `layer="wire"`},
		{"outputs", "engine/http.go", "GET /readyz", "GET /ready", "/readyz"},
		{"files", "engine/bill/month.go", `json:"current"`, `json:"now"`, "upgrade: month"},
		{"files", "engine/bill/month.go", `json:"savings,`, `json:"saved,`, "rollback: savings"},
		{"traffic", "tunnel/identity.go", `"sheaf/1"`, `"sheaf/2"`, "quic"},
	}
	r := release{commit: "c6558af"}
	source, dir, replace := released.Checkout(t, r.commit), t.TempDir(), map[string]string{}
	for i, b := range breaks {
		path := filepath.Join(source, b.file)
		text := readFile(t, cmp.Or(replace[path], path))
		if !strings.Contains(text, b.from) {
			t.Fatalf("%s does not contain %q", b.file, b.from)
		}
		replace[path] = writeFile(t, dir, strconv.Itoa(i), strings.Replace(text, b.from, b.to, 1))
	}
	overlay, err := json.Marshal(struct{ Replace map[string]string }{replace})
	must(t, err)
	old, broken := compile(t, r, source), compile(t, r, source, "-overlay="+writeFile(t, dir, "overlay", string(overlay)))
	for _, c := range checks {
		t.Run(c.name, func(t *testing.T) {
			found := strings.Join(c.run(t, old, broken), "\n")
			for _, b := range breaks {
				if b.check == c.name && !strings.Contains(found, b.want) {
					t.Errorf("missed the change of %s to %s; found:\n%s", b.from, b.to, found)
				}
			}
		})
	}
}
