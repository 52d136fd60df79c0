//go:build !slim

package set

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// newHubWithLANs returns a hub whose sites a and b have the LANs 10.128.0.0/24 and 10.128.1.0/24.
func newHubWithLANs(t *testing.T) *testHub {
	h := newTestHub(t)
	for i, name := range []string{"a", "b"} {
		path := h.dir + "/peers/" + name + ".toml"
		clitest.WriteText(t, path, strings.Replace(clitest.ReadText(t, path), "']", fmt.Sprintf("', '10.128.%d.0/24']\nreach = []", i), 1))
	}
	return h
}

// newWriter returns a command without flags that writes to out.
func newWriter(cfg *engine.Config, out io.Writer) *command {
	c := &command{cfg: cfg, out: out}
	c.gateway.AddFlags(new(cobra.Command).Flags())
	return c
}

func TestReachOfAnotherSitePrintsTheMissingCommand(t *testing.T) {
	for first, missing := range map[string]string{
		"reach+=10.128.0.0/16":             "reach+=10.128.0.0/24,10.128.1.0/24",
		"--site b reach+=10.128.0.0/24":    "--site a reach+=10.128.1.0/24",
		"--site b reach+=10.128.0.10:1883": "--site a reach+=10.128.1.0/24",
	} {
		h := newHubWithLANs(t)
		if out := h.set(first, 0, "sudo sheaf set "+missing+" -c"); strings.Contains(out, "NEXT_HOP") {
			t.Errorf("set %s prints the placeholder NEXT_HOP, want only the missing command:\n%s", first, out)
		}
		h.set(first, 0, "sudo sheaf set "+missing+" -c")
		h.set(missing, 0)
		if out := h.set(first, 0); strings.Contains(out, "sudo sheaf set") {
			t.Errorf("%s, after the missing command:\n%s", first, out)
		}
	}
}

func TestWidePrefixCanBeRemovedAsPrinted(t *testing.T) {
	for _, scope := range []string{"", "--site b "} {
		h := newHubWithLANs(t)
		h.set(scope+"reach+=10.128.0.0/16", 0, "remove it", "reach-=10.128.0.0/16")
		h.set(scope+"reach-=10.128.0.0/16", 0)
	}
	h := newHubWithLANs(t)
	h.set("reach+=10.128.0.0/16", 0)
	h.set("--site b reach+=10.2.0.0/24", 0)
	if out := h.set("--site b reach+=10.2.0.0/24", 0, "A wide prefix"); strings.Contains(out, "reach-=") {
		t.Errorf("one site cannot remove the fleet's entry:\n%s", out)
	}
}

func TestReachIsInEffectOnlyIfTrafficCanFlow(t *testing.T) {
	const closed = "table inet fw {\nchain f {\ntype filter hook forward priority 0; policy drop;\n}\n}\n"
	for _, test := range []struct {
		destination, ruleset string
		want                 []string
	}{
		{"10.2.0.0/24", "", []string{"In effect"}},
		{"10.2.0.0/24", closed, []string{"Accepted, but this host still needs the firewall rules below", "nft insert rule"}},
		{"10.0.0.0/8", "", []string{"In effect", "A wide prefix does not open"}},
		{"10.128.0.0/16", "", []string{"Accepted, but the hub refuses the other sites' LANs"}},
		{"10.128.1.0/24", closed, []string{"the other site cannot reply", "iifname sheaf0 oifname sheaf0 ip daddr 10.128.1.0/24"}},
	} {
		h := newHubWithLANs(t)
		h.ruleset = test.ruleset
		cfg, err := cli.LoadConfig(h.path)
		clitest.Must(t, err)
		var out strings.Builder
		c, host := newWriter(cfg, &out), &hostsetup.Host{Machine: machine.Machine{Root: h.dir}, Firewall: h.firewall()}
		c.remaining = c.findRemainingSteps(t.Context(), host, []string{test.destination})
		c.writeSites([]status.PeerSummary{{Name: "a", State: status.ConditionUp}}, []string{"reach"})
		c.writeRemainingSteps(host)
		clitest.WantWords(t, out.String(), test.want...)
	}
}

func TestMissingEntriesAreNamedInParts(t *testing.T) {
	for n, isCut := range map[int]bool{maxNames: false, maxNames + 1: true} {
		s := siteToSite{refused: prefixSet{}}
		for i := range n {
			s.refused[netip.MustParsePrefix(fmt.Sprintf("10.128.%d.0/24", i))] = true
		}
		var out strings.Builder
		newWriter(nil, &out).writeSiteToSite(&s)
		if strings.Count(out.String(), "/24") != maxNames || strings.Contains(out.String(), "repeat") != isCut {
			t.Errorf("%d LANs:\n%s", n, &out)
		}
	}
}

func TestAdoptionIsNotInEffectAtASiteWithoutALAN(t *testing.T) {
	own := netip.MustParsePrefix("10.99.0.2/32")
	peers := []status.PeerSummary{
		{Name: "a", State: status.ConditionUp, Addresses: []netip.Addr{own.Addr()}, Allowed: []netip.Prefix{own}},
		{Name: "b", State: status.ConditionUp, Addresses: []netip.Addr{own.Addr()}, Allowed: []netip.Prefix{own, netip.MustParsePrefix("10.128.0.0/24")}},
	}
	var out strings.Builder
	c := command{out: &out, cfg: new(engine.Config), adoptees: []*adoptee{{}}}
	c.writeSites(peers, []string{"adopt"})
	clitest.WantWords(t, out.String(), "Accepted, but the hub knows no LAN of the site", `peer add-subnet NAME PREFIX": 1 site (a)`, "In effect: 1 site (b)")
}
