//go:build !slim

package setcmd

import (
	"context"
	"crypto/tls"
	"os"
	"os/exec"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/firewall"
)

func (h *testHub) firewall() *firewall.Host {
	return &firewall.Host{
		Root:         h.dir,
		Network:      func() (firewall.Network, error) { return firewall.Network{}, nil },
		HookedChains: func() (map[firewall.Hook][]string, error) { return nil, os.ErrPermission },
		Run: func(_ context.Context, command string) (string, error) {
			switch {
			case command != "nft list ruleset":
				return "", exec.ErrNotFound
			case h.ruleset == "?":
				return "", os.ErrPermission
			}
			return h.ruleset, nil
		},
	}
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

func TestHubKeepsItsAddressUnlessThePathIsOpen(t *testing.T) {
	const uplinkOnly = "table inet fw {\nchain in {\ntype filter hook input priority 0; policy drop;\niifname { lo, wan0 } accept\n}\n}\n"
	for ruleset, want := range map[string]string{uplinkOnly: "nft insert rule inet fw in iifname sheaf0 tcp dport 8883 accept", "?": "cannot be read"} {
		h := newTestHub(t)
		h.ruleset = ruleset
		h.wantKey(false, h.listenOnHub()+adoptOwn, "keeps its own address", want, adoptOwn+" device_addresses=true")
		h.wantKey(true, adoptOwn+" device_addresses=true", "Warning: the devices may not reach", want, adoptOwn+" device_addresses=false")
	}
}
