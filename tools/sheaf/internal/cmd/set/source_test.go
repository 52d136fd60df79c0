//go:build !slim

package set

import (
	"context"
	"crypto/tls"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/brokercheck"
	"sheaf/tools/sheaf/internal/firewall"
)

func (h *testHub) firewall() *firewall.Host {
	return &firewall.Host{
		Network:      func() (firewall.Network, error) { return firewall.Network{}, nil },
		HookedChains: func() (map[firewall.Hook][]string, error) { return nil, os.ErrPermission },
		Machine: machine.Machine{Root: h.dir, Run: func(_ context.Context, command string) (string, error) {
			switch {
			case command != "nft list ruleset":
				return "", exec.ErrNotFound
			case h.ruleset == "?":
				return "", os.ErrPermission
			}
			return h.ruleset, nil
		}},
	}
}

func (h *testHub) trySources(context.Context, *engine.Client, string, []netip.AddrPort, string) error {
	return h.sourceFault
}

const adoptOwn = "adopt+=gw.example.net:8883"

// listenOnHub is like listen for a broker on the hub's host.
func (h *testHub) listenOnHub() string {
	listener := new(tls.Config)
	h.listeners["172.31.0.5:8883"] = listener
	return h.listen(listener)
}

// wantKey runs the command, and checks whether the file then has device_addresses.
func (h *testHub) wantKey(want bool, line string, words ...string) {
	h.t.Helper()
	h.set(line, 0, words...)
	if files := h.files(); strings.Contains(files, "device_addresses") != want || strings.Contains(files, "device_addresses = false") {
		h.t.Errorf("%s leaves:\n%s", line, files)
	}
}

func TestOnlyANewAdoptionGetsTheDevicesAddresses(t *testing.T) {
	h := newTestHub(t)
	flags := h.listenOnHub()
	h.set(adoptOwn+" device_addresses=true", 2, "has no certificate")
	h.wantKey(false, flags+adoptTLS, "at the hub's address")
	h.wantKey(true, flags+adoptOwn, "own or mapped address")
	h.wantKey(true, adoptOwn)
	h.wantKey(false, adoptOwn+" device_addresses=false", "at the hub's address")
	h.wantKey(false, flags+adoptOwn, adoptOwn+" device_addresses=true")
	h.wantKey(true, adoptOwn+" device-addresses=on")
	h.wantKey(false, adoptOwn+" --unset device_addresses")
	h.wantKey(false, "--unset adopt")
	h.wantKey(false, flags+adoptOwn+" device_addresses=false")
	h.wantKey(true, flags+adoptTLS+" device_addresses=true", "has no effect")
}

func TestHubKeepsItsAddressUnlessAHandshakeSucceeds(t *testing.T) {
	const uplinkOnly = "table inet fw {\nchain in {\ntype filter hook input priority 0; policy drop;\niifname { lo, wan0 } accept\n}\n}\n"
	refusal := &brokercheck.SourceError{Source: netip.MustParseAddr("10.99.0.2")}
	for _, c := range []struct {
		fault         error
		ruleset, want string
	}{
		{refusal, uplinkOnly, "nft insert rule inet fw in iifname sheaf0 tcp dport 8883 accept"},
		{refusal, "", `policy rules ("ip rule")`},
		{refusal, "?", "not the site's address 10.99.0.2"},
		{trySources(t.Context(), nil, "", nil, ""), "", "no gateway has answered"},
	} {
		h := newTestHub(t)
		h.ruleset, h.sourceFault = c.ruleset, c.fault
		h.wantKey(false, h.listenOnHub()+adoptOwn, "keeps its own address", c.want, adoptOwn+" device_addresses=true")
		h.wantKey(true, adoptOwn+" device_addresses=true", "Warning: the devices may not reach", c.want, adoptOwn+" device_addresses=false")
	}
}

func TestHandshakeOutweighsAnUnreadableFirewall(t *testing.T) {
	h := newTestHub(t)
	h.ruleset = "?"
	h.wantKey(true, h.listenOnHub()+adoptOwn, "own or mapped address")
}

func TestRefusedDeviceAddressesAreNotInEffect(t *testing.T) {
	for isOn, limits := range map[bool]int{false: 0, true: 1} {
		c := command{adoptees: []*adoptee{{table: config.Adoption{DeviceAddresses: isOn}, sourceFault: new(brokercheck.SourceError)}}}
		if got := c.adoptionLimits(); len(got) != limits {
			t.Errorf("device_addresses = %v: %q", isOn, got)
		}
	}
}
