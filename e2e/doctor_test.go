//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// noProblems matches the summary of a run without warnings or failures.
const noProblems = "(?:all checks passed|no problems found)"

// diagnose waits until doctor prints a line that starts with the pattern line, followed by advice that
// matches fix. A space in line matches any run of spaces. It returns the text that matched fix.
func diagnose(g *lab.Gateway, line, fix string) (matched string) {
	t := g.Site.Router.Lab.T
	t.Helper()
	pattern := "(?m)^" + strings.ReplaceAll(line, " ", " +")
	if fix != "" {
		pattern += ".*\n +fix: .*?"
	}
	want := regexp.MustCompile(pattern + "(" + fix + ")")
	lab.Eventually(t, lab.HangGuard, func() string {
		out, err := g.Site.Router.Try(lab.Sheaf(t), "doctor", "-c", g.Config)
		m := want.FindStringSubmatch(out)
		if m == nil {
			time.Sleep(300 * time.Millisecond) // Frequent polling would waste CPU time.
			return "doctor does not say " + want.String() + "\n" + out
		}
		if (err != nil) != strings.Contains(out, "FAIL") || fix != "" && regexp.MustCompile(noProblems).MatchString(out) {
			t.Errorf("doctor: %v\n%s", err, out)
		}
		t.Log(m[0])
		matched = m[1]
		return ""
	})
	return matched
}

// A doctorLab is a correctly configured lab whose gateways have not started yet. Gateway a dials b.
type doctorLab struct {
	*lab.Lab
	a, b *lab.Gateway
}

// start starts both gateways and waits until their control sockets respond.
func (c doctorLab) start() {
	for _, g := range []*lab.Gateway{c.b, c.a} {
		g.Start()
		lab.Eventually(c.T, lab.HangGuard, func() string {
			_, err := g.Status()
			return lab.MissingUnless(err == nil, g.Name+" does not answer")
		})
	}
}

// up starts both gateways and waits until their lanes are up.
func (c doctorLab) up() {
	c.start()
	c.WaitUp(c.a, c.b)
}

// try pings the broker from a client and expects no reply.
func (c doctorLab) try() { c.a.Site.LAN.Ping(false, "-W", "0.2", c.b.Site.Host4.String()) }

// wantHealthy checks that traffic passes and that doctor finds no problem on either gateway.
func (c doctorLab) wantHealthy() {
	c.WaitUp(c.a, c.b)
	openConnection(c.Lab, c.a.Site.Host4, c.b.Site.Host4)
	diagnose(c.a, noProblems, "")
	diagnose(c.b, noProblems, "")
}

// follow runs the command that doctor suggested, and checks that it fixes the problem.
func (c doctorLab) follow(n *lab.Node, command string) {
	n.Run("sh", "-c", `sudo() { "$@"; }; `+command)
	if c.a.Process == nil {
		c.start()
	}
	c.wantHealthy()
}

// unusedFingerprint returns the fingerprint of a key that nobody uses.
func (c doctorLab) unusedFingerprint() string {
	out := c.Run("sh", "-c", `"$0" keygen "$1" 2>/dev/null`, lab.Sheaf(c.T), filepath.Join(c.Dir, "unused.key"))
	return strings.TrimSpace(out)
}

// Each of wrongSetUps introduces one mistake and checks doctor's diagnosis.
var wrongSetUps = []struct {
	name string
	run  func(doctorLab)
}{
	{"wrong fingerprint", func(c doctorLab) {
		c.a.ReplaceInConfig(c.b.Fingerprint, c.unusedFingerprint())
		c.start()
		diagnose(c.a, "FAIL peer gw2 is down.*wrong key", "set the fingerprint of this")
	}},
	{"unknown key", func(c doctorLab) {
		other := c.unusedFingerprint()
		c.a.ReplaceInConfig("[tun]", "carrier = [\"quic\"]\n[tun]") // QUIC reports the refusal only after the handshake.
		c.b.ReplaceInConfig(c.a.Fingerprint, other)
		c.start()
		diagnose(c.a, "FAIL peer gw2 is down", "in the peer's configuration.*"+c.a.Fingerprint)
		diagnose(c.b, "warn connections .* refused; 192.0.2.1 used the unknown key "+c.a.Fingerprint, "add it to that")
		c.b.EditAndReload(other, c.a.Fingerprint)
		c.wantHealthy()
	}},
	{"failed name", func(c doctorLab) {
		c.a.ReplaceInConfig("192.0.2.2", "nowhere.invalid")
		c.start()
		diagnose(c.a, "FAIL peer gw2.*lookup nowhere.invalid", "check this host's uplink") // No DNS server is within reach.
	}},
	{"cloned key", func(c doctorLab) {
		c.up()
		clone := &lab.Gateway{Site: &lab.Site{Router: c.WAN}, Config: filepath.Join(c.Dir, "clone.toml")}
		c.WAN.IP("addr add 192.0.2.77/24 dev br0")
		c.Run("cp", c.a.Config, clone.Config)
		clone.ReplaceInConfig("gw1.sock", "clone.sock")
		clone.Start()
		diagnose(c.b, "FAIL peer gw1 has a cloned key: the gateways at 192.0.2.1:.* and 192.0.2.77:", "leave the original .* on the copy only")
		diagnose(clone, "FAIL peer gw2", "using this gateway's key")
		if n := strings.Count(c.b.Log.String(), `msg="cloned key`); n != 1 {
			c.T.Errorf("the log tells of it %d times", n)
		}
	}},
	{"wrong port", func(c doctorLab) {
		c.a.ReplaceInConfig(":4747", ":4748")
		c.start()
		diagnose(c.a, "FAIL peer gw2 is down.*refused", `listen = ":4748"`)
	}},
	{"port blocked", func(c doctorLab) {
		c.b.Site.Router.Run("nft", blockTunnel)
		c.start()
		diagnose(c.a, "FAIL peer gw2 is down.*no answer", "allow UDP and TCP port 4747 through")
		diagnose(c.b, "warn peer gw1 has not connected", "reach this one on :4747")
	}},
	{"no route to the peer", func(c doctorLab) {
		c.a.ReplaceInConfig("192.0.2.2", "198.51.100.2")
		c.start()
		diagnose(c.a, "FAIL peer gw2 is down: there is no route to 198.51.100.2", "ip route get")
	}},
	{"endpoint behind the peer", func(c doctorLab) {
		c.a.Site.Router.SetHosts("10.2.0.1 broker.example")
		c.a.ReplaceInConfig("192.0.2.2", "broker.example")
		c.start()
		diagnose(c.a, "warn peer gw2.*is inside allowed", "from allowed")
	}},
	{"forward policy of drop", func(c doctorLab) {
		c.b.Site.Router.Run("nft", "table inet filter { chain forward { type filter hook forward priority 0; policy drop; ct state established accept; }; }")
		c.up()
		c.try()
		// The fix leaves the prefixes of the LAN for the user to fill in.
		rules := diagnose(c.b, "FAIL firewall chain forward of inet filter drops", "sudo nft .*")
		v4 := strings.ReplaceAll(rules, "LAN", c.b.Site.Net4.String())
		v6 := strings.NewReplacer("LAN", c.b.Site.Net6.String(), " ip ", " ip6 ").Replace(rules)
		c.follow(c.b.Site.Router, v4+" && "+v6)
	}},
	{"input policy of drop", func(c doctorLab) {
		c.b.Site.Router.Run("nft", "table inet filter { chain input { type filter hook input priority 0; policy drop; ct state established accept; meta l4proto ipv6-icmp accept; }; }")
		c.follow(c.b.Site.Router, diagnose(c.b, "FAIL firewall chain input of inet filter drops connections to UDP and TCP port 4747", "nft .*"))
	}},
	{"MTU black hole", func(c doctorLab) {
		c.b.Site.Router.Run("nft", "table inet hole { chain in { type filter hook prerouting priority 0; meta length > 1000 drop; }; }")
		c.a.Site.Router.IP("link set wan0 gso_max_segs 1") // The hook must see single packets.
		c.start()
		diagnose(c.a, "FAIL peer gw2 is down", "raise the path MTU.*answers small packets")
	}},
	{"another program's rule", func(c doctorLab) {
		c.up()
		c.a.Site.Router.IP("route add 10.2.0.0/24 via 192.0.2.2 table 52")
		c.a.Site.Router.IP("rule add pref 5270 from 10.1.0.0/16 lookup 52")
		lab.Eventually(c.T, lab.HangGuard, func() string {
			s, _ := c.a.Status()
			return lab.MissingUnless(len(s.Faults) == 1 && strings.Contains(c.a.Log.String(), "traffic bypasses the tunnel"), "no warning in the status and the log")
		})
		c.follow(c.a.Site.Router, diagnose(c.a, "FAIL ip rules .* to 10.2.0.1 leave by wan0", "ip rule .*"))
	}},
	{"multi-WAN rule", func(c doctorLab) {
		c.up()
		c.a.Site.Router.IP("route add default via 192.0.2.2 table 52", "rule add pref 100 from 10.1.0.0/16 fwmark 0x200/0x3f00 lookup 52")
		lab.Eventually(c.T, lab.HangGuard, func() string {
			route := c.a.Site.Router.Run("ip", "route", "get", "10.2.0.10", "from", "10.1.0.10", "iif", "lan0", "mark", "0x200")
			return lab.MissingUnless(strings.Contains(route, "dev sheaf0"), "the marked packets take "+route)
		})
	}},
	{"no way back at the broker", func(c doctorLab) {
		c.b.Site.StartMosquitto()
		c.b.Site.LAN.IP("route del default")
		c.up()
		lab.Launch(c.T, "a client", c.a.Site.LAN.Command("mosquitto_pub", "-h", "10.2.0.10", "-t", "x", "-n"))
		diagnose(c.a, "FAIL reachability 10.1.0.10 could not reach 10.2.0.10:1883 .* no answer", "route back")
		c.follow(c.b.Site.LAN, diagnose(c.b, "warn return path 10.2.0.10 has not answered", "ip route add 10.1.0.0/16 .*"))
	}},
	{"no forwarding", func(c doctorLab) {
		c.a.Site.Router.Sysctl("net.ipv4.ip_forward=0")
		c.up()
		c.follow(c.a.Site.Router, diagnose(c.a, "warn forwarding net.ipv4.ip_forward is 0", "sudo sysctl .*"))
	}},
	{"clients outside allowed", func(c doctorLab) {
		c.b.ReplaceInConfig("10.1.0.0/16", "10.1.1.0/24")
		c.up()
		c.try()
		diagnose(c.b, "warn reachability 10.1.0.10 could not reach .* outside the peer's subnets", "allowed list")
		c.b.EditAndReload("10.1.1.0/24", "10.1.0.0/16")
		c.wantHealthy()
	}},
	{"broker outside reach", func(c doctorLab) {
		c.b.ReplaceInConfig("allowed =", "reach = [\"10.2.0.11/32\"]\nallowed =")
		c.up()
		c.try()
		diagnose(c.b, "warn reachability 10.1.0.10 could not reach 10.2.0.10 ", "leave it closed")
		lab.Launch(c.T, "a client", c.a.Site.LAN.Command("mosquitto_pub", "-h", "10.2.0.10", "-t", "x", "-n"))
		diagnose(c.b, "FAIL reachability 10.1.0.10 could not reach 10.2.0.10:1883 ", `add "10.2.0.10:1883" to reach of the peer "gw1"`)
		diagnose(c.a, "FAIL reachability 10.1.0.10 could not reach 10.2.0.10:1883 ", `"sheaf doctor" on the peer`)
		c.b.Site.StartMosquitto()
		c.b.EditAndReload("10.2.0.11/32", "local")
		c.wantHealthy()
	}},
	{"old route", func(c doctorLab) {
		c.a.Site.Router.IP("route add 10.2.0.0/24 via 192.0.2.2")
		c.a.ReplaceInConfig(`endpoint = "192.0.2.2:4747"`, "") // Without an endpoint, doctor does not wait for a peer.
		c.a.ReplaceInConfig("[tun]", "listen = \":4747\"\n[tun]")
		diagnose(c.a, `FAIL routes .*interface wan0 already has this prefix.*fallback = "plain"`, "ip route")
	}},
	{"nothing to fall back on", func(c doctorLab) {
		c.a.ReplaceInConfig("[tun]", "[tun]\nfallback = \"plain\"")
		c.up()
		diagnose(c.a, "warn fallback .*no other route leads to 10.2.0.0/24", "ip route append 10.2.0.0/24")
	}},
	{"key open to others", func(c doctorLab) {
		if err := os.Chmod(filepath.Join(c.Dir, "gw2.key"), 0o644); err != nil {
			c.T.Fatal(err)
		}
		c.follow(c.b.Site.Router, diagnose(c.b, "FAIL key .*readable by other", "chmod .*"))
	}},
}

// Doctor finds each wrong set-up and names its fix. It passes a correct set-up.
func TestDoctor(t *testing.T) {
	lab.Parallel(t)
	examine := func(name string, run func(doctorLab)) {
		t.Run(name, func(t *testing.T) {
			l := lab.New(t, 2)
			for _, s := range l.Sites {
				s.Router.Sysctl("net.ipv4.conf.default.rp_filter=0") // A new namespace inherits the host's setting.
			}
			gateways := l.Configure(lab.TunnelOptions{Offload: true})
			run(doctorLab{l, gateways[0], gateways[1]})
		})
	}
	examine("right", func(c doctorLab) {
		c.start()
		c.wantHealthy()
	})
	for _, s := range wrongSetUps {
		examine(s.name, s.run)
	}
}
