//go:build !slim

package set

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/fleet/enrol"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// invite issues a token for one site with a subnet, and with a map unless within is empty.
func (h *testHub) invite(name, subnet, within string, lifetime time.Duration) {
	h.t.Helper()
	terms := enrol.Invitation{Name: name, Uses: 1, Expires: time.Now().Add(lifetime), Subnets: []netip.Prefix{netip.MustParsePrefix(subnet)}}
	if within != "" {
		terms.Map = []netip.Prefix{netip.MustParsePrefix(within)}
	}
	cfg, err := cli.LoadConfig(h.path)
	clitest.Must(h.t, err)
	_, err = engine.Invite(cfg, nil, terms)
	clitest.Must(h.t, err)
}

func printedRoutes(out string) string {
	var prefixes []string
	for _, m := range regexp.MustCompile(`ip route add (\S+) via`).FindAllStringSubmatch(out, -1) {
		prefixes = append(prefixes, m[1])
	}
	return strings.Join(prefixes, " ")
}

func TestReturnRoutesCoverTheSitesThatMayStillJoin(t *testing.T) {
	for line, want := range map[string]string{
		"reach+=10.3.0.0/24":          "10.99.0.0/24 10.128.0.0/16 10.5.0.0/24",
		"--site a reach+=10.3.0.0/24": "10.99.0.0/24 10.128.0.0/24",
	} {
		h := newHubWithLANs(t)
		h.invite("mapped", "192.168.1.0/24", "10.128.0.0/16", time.Hour)
		h.invite("same-range", "192.168.1.0/24", "10.128.0.0/16", time.Hour)
		h.invite("smaller-range", "192.168.1.0/24", "10.128.128.0/17", time.Hour)
		h.invite("unmapped", "10.5.0.0/24", "", time.Hour)
		h.invite("expired", "192.168.1.0/24", "10.130.0.0/16", -time.Hour)

		if got := printedRoutes(h.set(line, 0)); got != want {
			t.Errorf("set %s prints routes to %q, want %q", line, got, want)
		}
	}
}

func TestReturnRoutesAreLimited(t *testing.T) {
	h := newTestHub(t)
	for sites := 1; sites <= maxReturnRoutes; sites++ {
		h.invite(fmt.Sprint("site-", sites), fmt.Sprintf("10.5.%d.0/24", sites), "", time.Hour)
		out := h.set("reach+=10.3.0.0/24", 0)

		got, want := len(strings.Fields(printedRoutes(out))), min(sites+1, maxReturnRoutes)
		if namesOthers := strings.Contains(out, "invite --list"); got != want || namesOthers != (sites == maxReturnRoutes) {
			t.Errorf("with %d invitations, got %d routes, want %d and a note only about omitted ones:\n%s", sites, got, want, out)
		}
	}
}
