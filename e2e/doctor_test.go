package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// noProblems matches the summary of a run without warnings or failures.
const noProblems = "(?:all checks passed|no problems found)"

// diagnosed waits until doctor prints a line that starts with the pattern line, followed by advice that
// matches fix. A space in line matches any run of spaces. It returns the text that matched fix.
func (g *gateway) diagnosed(line, fix string) (matched string) {
	t := g.site.gw.lab.t
	t.Helper()
	pattern := "(?m)^" + strings.ReplaceAll(line, " ", " +")
	if fix != "" {
		pattern += ".*\n +fix: .*?"
	}
	want := regexp.MustCompile(pattern + "(" + fix + ")")
	eventually(t, hangGuard, func() string {
		out, err := g.site.gw.try(sheaf(t), "doctor", "-c", g.config)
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

// A clinic is a correctly configured lab whose gateways have not started yet. Gateway a dials b.
type clinic struct {
	*lab
	a, b *gateway
}

// start starts both gateways and waits until their control sockets respond.
func (c clinic) start() {
	for _, g := range []*gateway{c.b, c.a} {
		g.start()
		eventually(c.t, hangGuard, func() string {
			_, err := g.status()
			return missingUnless(err == nil, g.name+" does not answer")
		})
	}
}

// up starts both gateways and waits until their lanes are up.
func (c clinic) up() {
	c.start()
	c.waitUp(c.a, c.b)
}

// try pings the broker from a client and expects no reply.
func (c clinic) try() { c.a.site.lan.ping(false, "-W", "0.2", c.b.site.host4.String()) }

// well checks that traffic passes and that doctor finds no problem on either gateway.
func (c clinic) well() {
	c.waitUp(c.a, c.b)
	c.connection(c.a.site.host4, c.b.site.host4)
	c.a.diagnosed(noProblems, "")
	c.b.diagnosed(noProblems, "")
}

// follow runs the command that doctor suggested, and checks that it fixes the problem.
func (c clinic) follow(n *node, command string) {
	n.run("sh", "-c", command)
	if c.a.process == nil {
		c.start()
	}
	c.well()
}

// stranger returns the fingerprint of a key that nobody uses.
func (c clinic) stranger() string {
	out := c.command("sh", "-c", `"$0" keygen "$1" 2>/dev/null`, sheaf(c.t), filepath.Join(c.dir, "stranger.key"))
	return strings.TrimSpace(out)
}

// Each of wrongSetUps introduces one mistake and checks doctor's diagnosis.
var wrongSetUps = []struct {
	name string
	run  func(clinic)
}{
	{"wrong fingerprint", func(c clinic) {
		c.a.rewrite(c.b.fingerprint, c.stranger())
		c.start()
		c.a.diagnosed("FAIL peer gw2 is down.*wrong key", "set the fingerprint of this")
	}},
	{"unknown key", func(c clinic) {
		other := c.stranger()
		c.a.rewrite("[tun]", "carrier = [\"quic\"]\n[tun]") // QUIC reports the refusal only after the handshake.
		c.b.rewrite(c.a.fingerprint, other)
		c.start()
		c.a.diagnosed("FAIL peer gw2 is down", "in the peer's configuration.*"+c.a.fingerprint)
		c.b.diagnosed("warn connections .* refused; 192.0.2.1 used the unknown key "+c.a.fingerprint, "add it to that")
		c.b.edit(other, c.a.fingerprint)
		c.well()
	}},
	{"failed name", func(c clinic) {
		c.a.rewrite("192.0.2.2", "nowhere.invalid")
		c.start()
		c.a.diagnosed("FAIL peer gw2.*lookup nowhere.invalid", "correct the endpoint")
	}},
	{"cloned key", func(c clinic) {
		c.up()
		clone := &gateway{site: &site{gw: c.wan}, config: filepath.Join(c.dir, "clone.toml")}
		c.wan.ip("addr add 192.0.2.77/24 dev br0")
		c.command("cp", c.a.config, clone.config)
		clone.rewrite("gw1.sock", "clone.sock")
		clone.start()
		c.b.diagnosed("FAIL peer gw1 has a cloned key: the gateways at 192.0.2.1:.* and 192.0.2.77:", "its own key")
		c.a.diagnosed("FAIL peer gw2", "using this gateway's key")
		if n := strings.Count(c.b.log.String(), `msg="cloned key`); n != 1 {
			c.t.Errorf("the log tells of it %d times", n)
		}
	}},
	{"wrong port", func(c clinic) {
		c.a.rewrite(":4747", ":4748")
		c.start()
		c.a.diagnosed("FAIL peer gw2 is down.*refused", `listen = ":4748"`)
	}},
	{"port blocked", func(c clinic) {
		c.b.site.gw.run("nft", blockTunnel)
		c.start()
		c.a.diagnosed("FAIL peer gw2 is down.*no answer", "allow UDP and TCP port 4747 through")
		c.b.diagnosed("warn peer gw1 has not connected", "reach this one on :4747")
	}},
	{"no route to the peer", func(c clinic) {
		c.a.rewrite("192.0.2.2", "198.51.100.2")
		c.start()
		c.a.diagnosed("FAIL peer gw2 is down.*unreachable", "ip route get")
	}},
	{"endpoint behind the peer", func(c clinic) {
		c.a.site.gw.hosts("10.2.0.1 broker.example")
		c.a.rewrite("192.0.2.2", "broker.example")
		c.start()
		c.a.diagnosed("warn peer gw2.*is inside allowed", "from allowed")
	}},
	{"forward policy of drop", func(c clinic) {
		c.b.site.gw.run("nft", "table inet filter { chain forward { type filter hook forward priority 0; policy drop; ct state established accept; }; }")
		c.up()
		c.try()
		// The fix leaves the prefixes of the LAN for the user to fill in.
		rules := c.b.diagnosed("FAIL firewall chain forward of inet filter drops", "nft [^,]*")
		v4 := strings.ReplaceAll(rules, "LAN", c.b.site.net4.String())
		v6 := strings.NewReplacer("LAN", c.b.site.net6.String(), " ip ", " ip6 ").Replace(rules)
		c.follow(c.b.site.gw, v4+" && "+v6)
	}},
	{"input policy of drop", func(c clinic) {
		c.b.site.gw.run("nft", "table inet filter { chain input { type filter hook input priority 0; policy drop; ct state established accept; meta l4proto ipv6-icmp accept; }; }")
		c.follow(c.b.site.gw, c.b.diagnosed("FAIL firewall chain input of inet filter drops connections to UDP and TCP port 4747", "nft [^;]*"))
	}},
	{"MTU black hole", func(c clinic) {
		c.b.site.gw.run("nft", "table inet hole { chain in { type filter hook prerouting priority 0; meta length > 1000 drop; }; }")
		c.a.site.gw.ip("link set wan0 gso_max_segs 1") // The hook must see single packets.
		c.start()
		c.a.diagnosed("FAIL peer gw2 is down", "raise the path MTU.*answers small packets")
	}},
	{"another program's rule", func(c clinic) {
		c.up()
		c.a.site.gw.ip("route add 10.2.0.0/24 via 192.0.2.2 table 52")
		c.a.site.gw.ip("rule add pref 5270 from 10.1.0.0/16 lookup 52")
		eventually(c.t, hangGuard, func() string {
			s, _ := c.a.status()
			return missingUnless(len(s.Faults) == 1 && strings.Contains(c.a.log.String(), "traffic bypasses the tunnel"), "no warning in the status and the log")
		})
		c.follow(c.a.site.gw, c.a.diagnosed("FAIL ip rules .* to 10.2.0.1 leave by wan0", "ip rule [^;]*"))
	}},
	{"no way back at the broker", func(c clinic) {
		c.b.site.mosquitto()
		c.b.site.lan.ip("route del default")
		c.up()
		launch(c.t, "a client", c.a.site.lan.command("mosquitto_pub", "-h", "10.2.0.10", "-t", "x", "-n"))
		c.a.diagnosed("warn reachability 10.1.0.10 could not reach 10.2.0.10:1883 .* no answer", "route back")
		c.follow(c.b.site.lan, c.b.diagnosed("warn return path 10.2.0.10 has not answered", "ip route add 10.1.0.0/16 [^;]*"))
	}},
	{"no forwarding", func(c clinic) {
		c.a.site.gw.sysctl("net.ipv4.ip_forward=0")
		c.up()
		c.follow(c.a.site.gw, c.a.diagnosed("warn forwarding net.ipv4.ip_forward is 0", "sysctl [^,]*"))
	}},
	{"clients outside allowed", func(c clinic) {
		c.b.rewrite("10.1.0.0/16", "10.1.1.0/24")
		c.up()
		c.try()
		c.b.diagnosed("warn reachability 10.1.0.10 could not reach .* outside the peer's subnets", "allowed list")
		c.b.edit("10.1.1.0/24", "10.1.0.0/16")
		c.well()
	}},
	{"broker outside reach", func(c clinic) {
		c.b.rewrite("allowed =", "reach = [\"10.2.0.11/32\"]\nallowed =")
		c.up()
		c.try()
		c.b.diagnosed("warn reachability 10.1.0.10 could not reach 10.2.0.10 ", `add "10.2.0.10" to the peer's reach`)
		c.a.diagnosed("warn reachability 10.1.0.10 could not reach 10.2.0.10 ", "on the peer, add")
		c.b.edit("10.2.0.11/32", "local")
		c.well()
	}},
	{"old route", func(c clinic) {
		c.a.site.gw.ip("route add 10.2.0.0/24 via 192.0.2.2")
		c.a.rewrite(`endpoint = "192.0.2.2:4747"`, "") // Without an endpoint, doctor does not wait for a peer.
		c.a.rewrite("[tun]", "listen = \":4747\"\n[tun]")
		c.a.diagnosed(`FAIL routes .*interface wan0 already has this prefix.*fallback = "plain"`, "ip route")
	}},
	{"nothing to fall back on", func(c clinic) {
		c.a.rewrite("[tun]", "[tun]\nfallback = \"plain\"")
		c.up()
		c.a.diagnosed("warn fallback .*no other route leads to 10.2.0.0/24", "ip route append 10.2.0.0/24")
	}},
	{"key open to others", func(c clinic) {
		if err := os.Chmod(filepath.Join(c.dir, "gw2.key"), 0o644); err != nil {
			c.t.Fatal(err)
		}
		c.follow(c.b.site.gw, c.b.diagnosed("FAIL key .*readable by other", "chmod [^;]*"))
	}},
}

// Doctor finds each wrong set-up and names its fix. It passes a correct set-up.
func TestDoctor(t *testing.T) {
	sideBySide(t)
	examine := func(name string, run func(clinic)) {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, 2)
			for _, s := range l.sites {
				s.gw.sysctl("net.ipv4.conf.default.rp_filter=0") // A new namespace inherits the host's setting.
			}
			gateways := l.configure(tunnelOptions{offload: true})
			run(clinic{l, gateways[0], gateways[1]})
		})
	}
	examine("right", func(c clinic) {
		c.start()
		c.well()
	})
	for _, s := range wrongSetUps {
		examine(s.name, s.run)
	}
}
