package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sheaf/engine/version"
	"sheaf/internal/testbed/released"
)

// The checks prove that a release works with the one before it, so they must build exactly that one.
// A package manager also upgrades only to a higher version.
func TestVersionFollowsLastRelease(t *testing.T) {
	var major, minor, patch int
	_, err := fmt.Sscanf(released.Version, "%d.%d.%d", &major, &minor, &patch)
	must(t, err)
	successors := []string{
		fmt.Sprintf("%d.%d.%d", major, minor, patch+1), fmt.Sprintf("%d.%d.0", major, minor+1), fmt.Sprintf("%d.0.0", major+1),
	}
	if !slices.Contains(successors, version.Number) {
		t.Errorf("version.Number is %s, want one of %v, because package released names %s as the last release",
			version.Number, successors, released.Version)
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
	{"refusal", checkRefusal}, {"set", checkSet}, {"identities", checkIdentities},
	{"stop", checkStop}, {"strict", checkStrictIdentities}, {"tls-site", checkTLSSite}, {"bridge", checkBridge},
	{"facts", checkJoinFacts}, {"relay", checkBridgeRelay}, {"retained", checkRetained}, {"proofs", checkProofs},
	{"logs", checkLogs}, {"init", checkInit}, {"leases", checkLeases}, {"replicas", checkReplicas}, {"rootless", checkRootless},
	{"setups", checkNewSetups},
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

func TestLastRelease(t *testing.T) {
	requireOptIn(t)
	old, tree, accepted := compileRelease(t), compileTree(t), acceptedBreaks(t)
	if out, err := old.sheaf("version"); !strings.Contains(out, " "+released.Version+",") {
		t.Errorf("the last release prints %q, %v, want version %s", out, err, released.Version)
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
}

// detail separates the stable part of a break, which an accepted list quotes, from its explanation.
const detail = " -- "

// negotiable lists the checks whose breaks can be accepted. The others hold that a release talks to the one before it,
// opens its files, and can be rolled back to it.
var negotiable = []string{"api", "fields", "commands", "config", "outputs", "logs", "init"}

// isExplained reports whether this version's section of the changelog has a heading or a table's row that starts with text.
func isExplained(t *testing.T, text string) bool {
	heading := "## " + version.Number + "\n"
	_, rest, exists := strings.Cut(readFile(t, "../../CHANGELOG.md"), "\n"+heading)
	section, _, _ := strings.Cut(rest, "\n## ")
	return exists && regexp.MustCompile(`(?m)^(#+|\|) `+regexp.QuoteMeta(text)).MatchString(heading+section)
}

// acceptedBreaks returns the deliberate breaks by the name of their check.
func acceptedBreaks(t *testing.T) map[string]set {
	accepted, heading := map[string]set{}, ""
	for _, name := range negotiable {
		accepted[name] = set{}
	}
	for line := range strings.Lines(readFile(t, "testdata/"+released.Commit+".accepted")) {
		switch name, id, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case name == "" || name == "#":
		case name == "###":
			heading = id
			if !isExplained(t, heading) {
				t.Errorf("in CHANGELOG.md, no heading or row of %s starts with %q", version.Number, heading)
			}
		case heading == "" || accepted[name] == nil:
			t.Errorf("%q must stand below a heading, and name one of the checks %v", line, negotiable)
		default:
			accepted[name][id] = true
		}
	}
	return accepted
}

func TestAcceptedBreaksAreDocumented(t *testing.T) { acceptedBreaks(t) }

// A copy of the last release with one break of each kind must fail the check for that kind.
func TestChecksCatchBreaks(t *testing.T) {
	requireOptIn(t)
	type edit struct{ check, file, from, to, want string }
	breaks := []edit{
		{"api", "engine/api.go", "func NewClient(path string)", "func NewClient(path string, _ ...int)", "engine.NewClient: changed"},
		{"fields", "engine/status/gateway.go", `json:"untaken"`, `json:"rejected"`, "untaken"},
		{"fields", "engine/status/gateway.go", `json:"unsplit"`, `json:"unsplit,omitempty"`, "unsplit is always present"},
		{"fields", "engine/config/config.go", `toml:"repeat"`, `toml:"resend"`, "toml:repeat"},
		{"commands", "tools/sheaf/internal/cmd/bugreport.go", `"bugreport`, `"report`, "sheaf bugreport"},
		{"commands", "tools/sheaf/internal/cli/config.go", `"config", "c"`, `"config", "f"`, "sheaf up -c"},
		{"config", "engine/config/lane.go", "n >= 1 &&", "n >= 4 &&", "older.toml"},
		{"outputs", "tools/replay/carrier.go", `json:"bytes_wire"`, `json:"bytes_wire,string"`, "replay.bytes_wire"},
		{"outputs", "engine/admin/metrics.go", `"peer_up"`, `"peer_alive"`, "sheaf_peer_up"},
		{"outputs", "engine/admin/metrics.go", `"lane", "criterion"`, `"lane", "rule"`, "sheaf_similarity_hits_total"},
		{"outputs", "engine/admin/collector.go", `"wire": t.BytesWire`, `"link": t.BytesWire`, `layer="wire"`},
		{"outputs", "engine/admin/server.go", "GET /readyz", "GET /ready", "/readyz"},
		{"files", "engine/bill/record.go", `json:"current"`, `json:"now"`, "upgrade: month"},
		{"files", "engine/bill/record.go", `json:"savings,`, `json:"saved,`, "rollback: savings"},
		// The gateway would otherwise recover the totals from the peers' bills.
		{"files", "engine/billing/sheet.go", `json:"counts"`, `json:"months"`, "rollback: month"},
		{"traffic", "tunnel/internal/identity/tls.go", `"sheaf/1"`, `"sheaf/2"`, "quic"},
	}
	source, dir, replace := released.Checkout(t), t.TempDir(), map[string]string{}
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
	old, broken := compileRelease(t), compileRelease(t, "-overlay="+writeFile(t, dir, "overlay", string(overlay)))
	for _, c := range checks {
		if !slices.ContainsFunc(breaks, func(b edit) bool { return b.check == c.name }) {
			continue
		}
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
