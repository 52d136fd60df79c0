package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/engine"
)

// edit applies pairs of old and new text to the gateway's configuration, and reloads it.
func (g *gateway) edit(replace ...string) {
	g.t.Helper()
	text, err := os.ReadFile(g.config)
	if err == nil {
		err = os.WriteFile(g.config, []byte(strings.NewReplacer(replace...).Replace(string(text))), 0o600)
	}
	if err != nil {
		g.t.Fatal(err)
	}
	reloads := func() int { return strings.Count(g.log.String(), "msg=reloaded") }
	before := reloads()
	_ = g.cmd.Process.Signal(syscall.SIGHUP)
	eventually(g.t, hangGuard, func() string { return missingUnless(reloads() > before, g.name+" has not reloaded") })
}

// knock checks whether a host is reachable by connecting to a closed port. A refusal proves that the SYN
// arrived.
func (n *node) knock(want bool, to netip.Addr) {
	n.lab.t.Helper()
	wait := map[bool]string{true: "10", false: "1"}[want]
	out, _ := n.try("timeout", wait, "mosquitto_pub", "-h", to.String(), "-p", "22", "-t", "x", "-m", "x")
	if strings.Contains(out, "refused") != want {
		n.lab.t.Errorf("%s to %v: reached is not %v: %s", n.name, to, want, out)
	}
}

// Whatever a peer routes into the tunnel, it reaches only the LAN by default. Access to the gateway's host
// and to other sites requires the reach setting.
func TestReachOfAPeer(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 3)
	gateways := l.tunnel(tunnelOptions{offload: true})
	a, b, c := l.clients(), l.broker(), l.sites[2]
	lan, later := netip.MustParseAddr("172.16.2.1"), netip.MustParseAddr("10.2.0.99")
	b.gw.ip("addr add " + later.String() + "/32 dev lo")
	gateways[0].edit("allowed = [", fmt.Sprintf("allowed = [%q, %q, ", c.net4, lan))
	gateways[2].edit("allowed = [", fmt.Sprintf("allowed = [%q, ", a.net4))
	a.lan.knock(true, b.host4)
	b.gw.knock(true, a.host4) // The gateway's host can still open connections itself.
	closed := []netip.Addr{b.own4, b.own6, lan, later, c.host4}
	for _, to := range closed {
		a.lan.knock(false, to)
	}
	hub := gateways[1]
	if r := hub.mustStatus().Peers[0].Refusals; r.Reach == 0 || !strings.Contains(hub.log.String(), "outside the peer's reach") {
		t.Errorf("nobody is told: %+v", r)
	}
	hub.edit("allowed = [", `reach = ["gateway", "peers"]`+"\nallowed = [")
	for _, to := range closed {
		a.lan.knock(true, to)
	}
	a.lan.knock(false, b.host4)
}

// The listening gateway changes its key by the manual's steps, and revokes a peer's.
func TestKeysChangeWhileRunning(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	gateways := l.tunnel(tunnelOptions{offload: true})
	caller, hub := gateways[0], gateways[1]
	key := strings.TrimSuffix(hub.config, "toml") + "key"
	next := strings.Fields(l.command(sheaf(t), "keygen", "--next", key))[0] // keygen prints instructions after the fingerprint.
	both := fmt.Sprintf("[%q, %q]", hub.fingerprint, next)
	caller.edit(`"`+hub.fingerprint+`"`, both)
	if err := os.Rename(key+".next", key); err != nil {
		t.Fatal(err)
	}
	hub.edit()
	caller.edit(both, `"`+next+`"`)
	l.waitUp(gateways...)
	l.clients().lan.ping(true, l.broker().host4.String())

	hub.edit(caller.fingerprint, hub.fingerprint) // The hub's old fingerprint now matches no key in use.
	l.clients().lan.ping(false, l.broker().host4.String())

	// The unreachable routes belong to the new key, so sheaf down can find them.
	hub.terminate()
	refusing := func() string { return l.broker().gw.run("ip", "route", "show", "proto", "115") }
	if n := strings.Count(refusing(), l.clients().net4.String()); n != 1 {
		t.Errorf("after its end:\n%s", refusing())
	}
	if out, err := hub.sheaf("down", "-c", hub.config); err != nil || strings.TrimSpace(refusing()) != "" {
		t.Errorf("sheaf down: %v, %s; and then:\n%s", err, out, refusing())
	}
}

// An honest site's messages stay intact while unauthenticated clients flood both of the hub's transports, and
// while another peer fills every table.
func TestMessagesUnderAttack(t *testing.T) {
	l := newMishapLab(t, 3)
	hub, from := l.gateways[1], l.clients()
	port := netip.AddrPortFrom(hub.site.wan4, 4747)
	l.gateways[0].terminate()
	endure := func(role string, args any, struck func(engine.Status) bool) {
		defer from.gw.help(role, args).finish(nil)
		eventually(t, hangGuard, func() string { return missingUnless(struck(hub.mustStatus()), "the attack came to nothing") })
		time.Sleep(2 * time.Second)
	}
	defer l.bystander(l.gateways[2])()
	for carrier, idle := range map[string]int{"quic": 0, "tls": 136} {
		endure("besiege", siege{To: port, First: from.wan4, Sources: 1, Idle: idle}, func(s engine.Status) bool { return s.Calls[carrier].Evicted > 0 })
	}
	attack := slices.IndexFunc(attacks, func(a attack) bool { return a.name == "every table" })
	endure("hostile", hostile{filepath.Join(l.dir, from.gw.name+".key"), hub.fingerprint, port.String(), attack}, func(s engine.Status) bool {
		return s.Peers[0].Memory.Received > 8<<20
	})
}
