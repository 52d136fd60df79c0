//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
)

// probePort checks whether a host is reachable by connecting to a closed port. A refusal proves that the SYN
// arrived.
func probePort(n *lab.Node, want bool, to netip.Addr) {
	n.Lab.T.Helper()
	wait := map[bool]string{true: "10", false: "1"}[want]
	out, _ := n.Try("timeout", wait, "mosquitto_pub", "-h", to.String(), "-p", "22", "-t", "x", "-m", "x")
	if strings.Contains(out, "refused") != want {
		n.Lab.T.Errorf("%s to %v: reached is not %v: %s", n.Name, to, want, out)
	}
}

// Whatever a peer routes into the tunnel, it reaches only the LAN by default. Access to the gateway's host
// and to other sites requires the reach setting.
func TestReachOfAPeer(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 3)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	a, b, c := l.Clients(), l.Broker(), l.Sites[2]
	lan, later := netip.MustParseAddr("172.16.2.1"), netip.MustParseAddr("10.2.0.99")
	b.Router.IP("addr add " + later.String() + "/32 dev lo")
	gateways[0].EditAndReload("allowed = [", fmt.Sprintf("allowed = [%q, %q, ", c.Net4, lan))
	gateways[2].EditAndReload("allowed = [", fmt.Sprintf("allowed = [%q, ", a.Net4))
	probePort(a.LAN, true, b.Host4)
	probePort(b.Router, true, a.Host4) // The gateway's host can still open connections itself.
	closed := []netip.Addr{b.Tunnel4, b.Tunnel6, lan, later, c.Host4}
	for _, to := range closed {
		probePort(a.LAN, false, to)
	}
	hub := gateways[1]
	if r := hub.MustStatus().Peers[0].Refusals; r.Reach == 0 || !strings.Contains(hub.Log.String(), "outside the peer's reach") {
		t.Errorf("nobody is told: %+v", r)
	}
	hub.EditAndReload("allowed = [", `reach = ["gateway", "peers"]`+"\nallowed = [")
	for _, to := range closed {
		probePort(a.LAN, true, to)
	}
	probePort(a.LAN, false, b.Host4)
}

// The listening gateway changes its key by the steps that keygen --next prints, and revokes a peer's.
func TestKeysChangeWhileRunning(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	caller, hub := gateways[0], gateways[1]
	key := strings.TrimSuffix(hub.Config, "toml") + "key"
	next := strings.Fields(l.Run(lab.Sheaf(t), "keygen", "--next", key))[0] // keygen prints instructions after the fingerprint.
	both := fmt.Sprintf("[%q, %q]", hub.Fingerprint, next)
	caller.EditAndReload(`"`+hub.Fingerprint+`"`, both)
	if err := os.Rename(key+".next", key); err != nil {
		t.Fatal(err)
	}
	hub.EditAndReload()
	caller.EditAndReload(both, `"`+next+`"`)
	l.WaitUp(gateways...)
	l.Clients().LAN.Ping(true, l.Broker().Host4.String())

	hub.EditAndReload(caller.Fingerprint, hub.Fingerprint) // The hub's old fingerprint now matches no key in use.
	l.Clients().LAN.Ping(false, l.Broker().Host4.String())

	// The unreachable routes belong to the new key, so sheaf down can find them.
	hub.Terminate()
	refusing := func() string { return l.Broker().Router.Run("ip", "route", "show", "proto", "115") }
	if n := strings.Count(refusing(), l.Clients().Net4.String()); n != 1 {
		t.Errorf("after its end:\n%s", refusing())
	}
	if out, err := hub.Sheaf("down", "-c", hub.Config); err != nil || strings.TrimSpace(refusing()) != "" {
		t.Errorf("sheaf down: %v, %s; and then:\n%s", err, out, refusing())
	}
}

// An honest site's messages stay intact while unauthenticated clients flood both of the hub's transports, and
// while another peer fills every table.
func TestMessagesUnderAttack(t *testing.T) {
	l := newFaultLab(t, 3)
	hub, from := l.gateways[1], l.Clients()
	port := netip.AddrPortFrom(hub.Site.WAN4, 4747)
	l.gateways[0].Terminate()
	endure := func(role string, args any, struck func(engine.Status) bool) {
		defer from.Router.StartRole(role, args).Finish(nil)
		lab.Eventually(t, lab.HangGuard, func() string { return lab.MissingUnless(struck(hub.MustStatus()), "the attack came to nothing") })
		time.Sleep(2 * time.Second)
	}
	defer bystander(l.Lab, l.gateways[2])()
	for carrier, idle := range map[string]int{"quic": 0, "tls": 136} {
		endure("handshake-flood", handshakeFlood{To: port, First: from.WAN4, Sources: 1, Idle: idle}, func(s engine.Status) bool { return s.Calls[carrier].Evicted > 0 })
	}
	attack := slices.IndexFunc(attacks, func(a attack) bool { return a.name == "every table" })
	endure("hostile", hostile{filepath.Join(l.Dir, from.Router.Name+".key"), hub.Fingerprint, port.String(), attack}, func(s engine.Status) bool {
		return s.Peers[0].Memory.Received > 8<<20
	})
}
