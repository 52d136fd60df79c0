package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// roundTrip publishes a message and waits until the broker has sent it back.
func (n *node) roundTrip(broker netip.Addr, args ...string) {
	n.lab.t.Helper()
	n.run("mosquitto_rr", append([]string{"-W", "20", "-h", broker.String(), "-t", n.name, "-e", n.name, "-m", "hello"}, args...)...)
}

// wantOutput runs a sheaf command with the gateway's configuration.
func (g *gateway) wantOutput(succeeds bool, want string, args ...string) {
	t := g.site.gw.lab.t
	t.Helper()
	out, err := g.site.gw.try(sheaf(t), append(args, "-c", g.config)...)
	if (err == nil) != succeeds || !strings.Contains(out, want) {
		t.Errorf("%s: sheaf %v: %v, want %q in:\n%s", g.site.gw.name, args, err, want, out)
	}
}

// Three sites are all 192.168.1.0/24 and fd00:aa::/64. The hub sees site N as 10.N.0.0/24 and fd00:N::/64.
func TestIdenticalSubnets(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 4)
	l.shape(2_000_000, 200*time.Millisecond)
	broker, pki, keylog := l.broker(), l.newPKI(), l.newKeyLog()
	mosquitto := broker.mosquittoWith(l.preloading(keylog), append(pki.listener(l.secureBroker()), "log_type notice")...)
	gateways := l.configure(tunnelOptions{offload: true, top: longQueue, tables: l.opening(broker, keylog, false, l.secureBroker())})
	hub, sites := gateways[1], []*gateway{gateways[0], gateways[2], gateways[3]}
	for _, g := range sites {
		s := g.site
		s.gw.ip("addr add 192.168.1.1/24 dev lan0", "addr add fd00:aa::1/64 dev lan0 nodad", "route del "+s.net4.String(), "route del "+s.net6.String())
		s.lan.ip("addr add 192.168.1.10/24 dev eth0", "addr add fd00:aa::10/64 dev eth0 nodad",
			"route replace default via 192.168.1.1 src 192.168.1.10", "route replace default via fd00:aa::1 src fd00:aa::10")
		name := fmt.Sprintf("name = %q\n", s.gw.name)
		hub.rewrite(name, name+fmt.Sprintf("map = { '192.168.1.0/24' = '%v/24', 'fd00:aa::/64' = '%v' }\n", s.net4.Addr(), s.net6))
	}
	for _, g := range gateways {
		g.start()
	}
	l.waitUp(gateways...)
	for _, g := range sites {
		s := g.site
		s.lan.roundTrip(broker.host4)
		s.lan.roundTrip(broker.host6)
		s.lan.run("mosquitto_pub", "-h", broker.host4.String(), "-p", "8883", "--cafile", pki.path("ca.pem"), "-q", "1", "-t", "secret", "-m", "hello", "--repeat", "10")
		if sent := g.mustStatus().Peers[0].Lanes[0].TLS; sent.Records < 5 {
			t.Errorf("%s decrypted %+v", g.name, sent)
		}
		for host, router := range map[netip.Addr]netip.Addr{s.host4: s.net4.Addr().Next(), s.host6: s.net6.Addr().Next()} {
			if !strings.Contains(mosquitto.log.String(), "connected from "+host.String()) {
				t.Errorf("the broker did not see %v:\n%s", host, mosquitto.log.String())
			}
			broker.lan.run("ping", "-c1", "-W20", "-s4000", host.String()) // This is fragmented both ways.
			if out, _ := broker.lan.try("ping", "-n", "-c1", "-W20", "-t2", host.String()); !strings.Contains(out, "exceeded") {
				t.Errorf("no ICMP error about %v:\n%s", host, out)
			}
			hub.wantOutput(false, "outside its reach list for this gateway", "doctor", netip.AddrPortFrom(router, 22).String())
		}
	}
	for _, p := range hub.mustStatus().Peers {
		if sent := p.Lanes[0].TLS; sent.Records < 5 || p.Refused > 0 {
			t.Errorf("for %s the hub decrypted %+v and refused %+v", p.Name, sent, p.Refusals)
		}
	}
}

// Both gateways send everything into the tunnel, and reach each other only by their default routes.
func TestDefaultRoutesInAllowed(t *testing.T) {
	sideBySide(t)
	for transport, outer := range map[string]string{"quic": "198.51.100.2", "tls": "198.51.100.2", "plain": "2001:db8::2"} {
		t.Run(transport, func(t *testing.T) {
			l := newLab(t, 2)
			l.program("/usr/sbin/dnsmasq", "dnsmasq-base")
			a, b := l.clients(), l.broker()
			b.mosquitto()
			gateways := l.configure(tunnelOptions{top: fmt.Sprintf("carrier = [%q]\nstate_file = 'off'", transport), endpoint: "hub.example:4747"})
			for i, g := range gateways {
				s, other := g.site, gateways[1-i].site
				s.gw.ip(fmt.Sprintf("addr add 198.51.100.%d/32 dev wan0", s.number), fmt.Sprintf("addr add 2001:db8::%d/128 dev wan0 nodad", s.number),
					fmt.Sprintf("route add default via %v src 198.51.100.%d", other.wan4, s.number), fmt.Sprintf("route add default via %v src 2001:db8::%d", other.wan6, s.number))
				s.gw.sysctl("net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.wan0.rp_filter=1", "net.ipv4.conf.wan0.arp_announce=2")
				g.rewrite(fmt.Sprintf("%q, %q", other.net4, other.net6), `"10.0.0.0/8", "0.0.0.0/0", "::/0"`)
			}
			// The name server on the hub's host stands for the operator's, so it must not use the hub's tunnel.
			b.gw.ip("route add default via 192.0.2.1 table 53", "addr add 198.51.100.53/32 dev wan0", "rule add from 198.51.100.53 lookup 53 pref 53")
			launch(t, "dnsmasq", b.gw.command("dnsmasq", "-d", "-C", "/dev/null", "--no-resolv", "--local=/example/", "--host-record=hub.example,"+outer))
			a.gw.hosts("")
			if err := os.WriteFile(filepath.Join("/etc/netns", a.gw.ns, "resolv.conf"), []byte("nameserver 198.51.100.53\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			site, hub := gateways[0], gateways[1]
			hub.start()
			for _, stop := range []func(){site.kill, site.terminate} {
				site.start()
				l.waitUp(site, hub)
				a.lan.roundTrip(b.host4)
				a.lan.roundTrip(b.host6)
				site.wantOutput(true, "accepts connections through peer gw2", "doctor", l.brokerAddress().String())
				if faults := append(site.mustStatus().Faults, hub.mustStatus().Faults...); len(faults) > 0 {
					t.Error(faults)
				}
				stop()
				if out, err := a.gw.try("ip", "route", "get", outer); err == nil {
					t.Errorf("without the gateway, packets leave unencrypted: %s", out)
				}
				// The site roams.
				a.gw.ip("addr replace 203.0.113.1/32 dev wan0", "route replace default via 192.0.2.2 src 203.0.113.1")
			}
			site.wantOutput(true, "removed the unreachable route", "down")
			if left := a.gw.run("sh", "-c", "ip rule; ip -6 rule; ip route show table all"); strings.Contains(left, "proto 115") || strings.Contains(left, "ipproto") {
				t.Errorf("left behind:\n%s", left)
			}
		})
	}
}

func TestDoctorTriesServer(t *testing.T) {
	sideBySide(t)
	for _, mode := range []string{"tun", "userspace"} {
		t.Run(mode, func(t *testing.T) {
			l := newLab(t, 2)
			defer l.relay(wire{Delay: 20 * time.Millisecond, Loss: 0.01, Rate: 1_000_000, Backlog: time.Second})()
			a, b := l.clients(), l.broker()
			b.mosquitto()
			launch(t, "mosquitto on loopback", b.gw.command("mosquitto", "-p", "1884"))
			var o tunnelOptions
			if mode == "userspace" {
				o.ports = map[*site]string{a: "address = ['10.99.0.1', 'fd00:99::1']\n[[forward]]\nfrom = 'tcp:127.0.0.1:1883'\nto = '10.2.0.10:1883'\n"}
			}
			gateways := l.tunnel(o)
			site, hub := gateways[0], gateways[1]
			site.wantOutput(true, "accepts connections through peer gw2", "doctor", "10.2.0.10:1883")
			site.wantOutput(false, "is in no peer's allowed list", "doctor", "10.7.0.1:1883")
			site.wantOutput(false, `add "[fd00:99::2]:1884" to reach`, "doctor", "[fd00:99::2]:1884")
			site.wantOutput(false, `add "10.99.0.2:1884" to reach`, "doctor", "10.99.0.2:1884")
			site.wantOutput(true, "could not reach 10.99.0.2:1884", "doctor")
			hub.wantOutput(false, "outside the reach list of peer gw1", "doctor", "10.99.0.2:1884")
			hub.edit(`name = "gw1"`, "name = 'gw1'\nreach = ['local', 'gateway']")
			site.wantOutput(false, "refuses connections through peer gw2", "doctor", "10.99.0.2:1884")
			hub.wantOutput(false, "listens only on loopback", "doctor", "10.99.0.2:1884")
			b.gw.sysctl("net.ipv4.ip_forward=0")
			if mode == "userspace" {
				site.wantOutput(false, "10.2.0.10:1883 does not answer through peer gw2", "doctor", "127.0.0.1:1883")
			}
			site.wantOutput(true, "is valid", "up", "--check")
			hub.wantOutput(true, "is valid", "up", "--check")
		})
	}
}

func TestCheckAgreesWithUp(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	gateways := l.configure(tunnelOptions{ports: map[*site]string{l.clients(): "address = '10.99.0.1'\n[[forward]]\nfrom = 'tcp:127.0.0.1:1883'\nto = '10.7.0.1:1883'\n"}})
	site, hub := gateways[0], gateways[1]
	site.wantOutput(true, "is behind no peer", "up", "--check")
	for _, tt := range []struct {
		g               *gateway
		good, bad, want string
	}{
		{hub, "10.1.0.0/16", "10.2.0.0/24", "lan0 already has this prefix"},
		{hub, "10.1.0.0/16", "10.99.0.0/24", "already has this prefix"},
		{hub, "10.99.0.2/24", "192.0.2.2/24", "already in use by interface wan0"},
		{hub, "sheaf0", "wan0", "choose another name"},
		{hub, ":4747", "192.0.2.9:4747", "192.0.2.9:4747"},
		{hub, `log = "debug"`, `http = "127.0.0.1:99999"`, "invalid port"},
		{hub, "gw2.sock", "missing/socket", "no such file"},
		{site, "127.0.0.1:1883", "192.0.2.9:1883", "192.0.2.9:1883"},
	} {
		tt.g.rewrite(tt.good, tt.bad)
		tt.g.wantOutput(false, tt.want, "up", "--check")
		if !t.Failed() {
			tt.g.wantOutput(false, tt.want, "up")
		}
		tt.g.rewrite(tt.bad, tt.good)
	}
	hub.rewrite("10.99.0.1/32", "10.99.0.2/32")
	hub.wantOutput(true, "contains this gateway's own tunnel address", "up", "--check")
}
