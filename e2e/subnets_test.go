//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// roundTrip publishes a message and waits until the broker has sent it back.
func roundTrip(n *lab.Node, broker netip.Addr, args ...string) {
	n.Lab.T.Helper()
	n.Run("mosquitto_rr", append([]string{"-W", "20", "-h", broker.String(), "-t", n.Name, "-e", n.Name, "-m", "hello"}, args...)...)
}

// wantOutput runs a sheaf command with the gateway's configuration.
func wantOutput(g *lab.Gateway, succeeds bool, want string, args ...string) {
	t := g.Site.Router.Lab.T
	t.Helper()
	out, err := g.Site.Router.Try(lab.Sheaf(t), append(args, "-c", g.Config)...)
	if (err == nil) != succeeds || !strings.Contains(out, want) {
		t.Errorf("%s: sheaf %v: %v, want %q in:\n%s", g.Site.Router.Name, args, err, want, out)
	}
}

// Three sites are all 192.168.1.0/24 and fd00:aa::/64. The hub sees site N as 10.N.0.0/24 and fd00:N::/64.
func TestIdenticalSubnets(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 4)
	l.Shape(2_000_000, 200*time.Millisecond)
	broker, pki, keylog := l.Broker(), l.NewPKI(), l.NewKeyLog()
	mosquitto := broker.StartMosquittoWith(l.PreloadEnv(keylog), append(pki.MosquittoListener(l.TLSBrokerAddress()), "log_type notice")...)
	gateways := l.Configure(lab.TunnelOptions{Offload: true, Top: lab.LongQueue, Tables: l.KeyLogTables(broker, keylog, false, l.TLSBrokerAddress())})
	hub, sites := gateways[1], []*lab.Gateway{gateways[0], gateways[2], gateways[3]}
	for _, g := range sites {
		s := g.Site
		s.Router.IP("addr add 192.168.1.1/24 dev lan0", "addr add fd00:aa::1/64 dev lan0 nodad", "route del "+s.Net4.String(), "route del "+s.Net6.String())
		s.LAN.IP("addr add 192.168.1.10/24 dev eth0", "addr add fd00:aa::10/64 dev eth0 nodad",
			"route replace default via 192.168.1.1 src 192.168.1.10", "route replace default via fd00:aa::1 src fd00:aa::10")
		name := fmt.Sprintf("name = %q\n", s.Router.Name)
		hub.ReplaceInConfig(name, name+fmt.Sprintf("map = { '192.168.1.0/24' = '%v/24', 'fd00:aa::/64' = '%v' }\n", s.Net4.Addr(), s.Net6))
	}
	l.StartAll(gateways...)
	for _, g := range sites {
		s := g.Site
		roundTrip(s.LAN, broker.Host4)
		roundTrip(s.LAN, broker.Host6)
		s.LAN.Run("mosquitto_pub", "-h", broker.Host4.String(), "-p", "8883", "--cafile", pki.Path("ca.pem"), "-q", "1", "-t", "secret", "-m", "hello", "--repeat", "10")
		if sent := g.MustStatus().Peers[0].Lanes[0].TLS; sent.Records < 5 {
			t.Errorf("%s decrypted %+v", g.Name, sent)
		}
		for host, router := range map[netip.Addr]netip.Addr{s.Host4: s.Net4.Addr().Next(), s.Host6: s.Net6.Addr().Next()} {
			if !strings.Contains(mosquitto.Log.String(), "connected from "+host.String()) {
				t.Errorf("the broker did not see %v:\n%s", host, mosquitto.Log.String())
			}
			broker.LAN.Run("ping", "-c1", "-W20", "-s4000", host.String()) // This is fragmented both ways.
			if out, _ := broker.LAN.Try("ping", "-n", "-c1", "-W20", "-t2", host.String()); !strings.Contains(out, "exceeded") {
				t.Errorf("no ICMP error about %v:\n%s", host, out)
			}
			wantOutput(hub, false, "outside its reach list for this gateway", "doctor", netip.AddrPortFrom(router, 22).String())
		}
	}
	for _, p := range hub.MustStatus().Peers {
		if sent := p.Lanes[0].TLS; sent.Records < 5 || p.Refused > 0 {
			t.Errorf("for %s the hub decrypted %+v and refused %+v", p.Name, sent, p.Refusals)
		}
	}
}

// Both gateways send everything into the tunnel, and reach each other only by their default routes.
func TestDefaultRoutesInAllowed(t *testing.T) {
	lab.Parallel(t)
	for transport, outer := range map[string]string{"quic": "198.51.100.2", "tls": "198.51.100.2", "plain": "2001:db8::2"} {
		t.Run(transport, func(t *testing.T) {
			l := lab.New(t, 2)
			l.RequireProgram("/usr/sbin/dnsmasq", "dnsmasq-base")
			a, b := l.Clients(), l.Broker()
			b.StartMosquitto()
			gateways := l.Configure(lab.TunnelOptions{Top: fmt.Sprintf("carrier = [%q]\nstate_file = 'off'", transport), Endpoint: "hub.example:4747"})
			for i, g := range gateways {
				s, other := g.Site, gateways[1-i].Site
				s.Router.IP(fmt.Sprintf("addr add 198.51.100.%d/32 dev wan0", s.Number), fmt.Sprintf("addr add 2001:db8::%d/128 dev wan0 nodad", s.Number),
					fmt.Sprintf("route add default via %v src 198.51.100.%d", other.WAN4, s.Number), fmt.Sprintf("route add default via %v src 2001:db8::%d", other.WAN6, s.Number))
				s.Router.Sysctl("net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.wan0.rp_filter=1", "net.ipv4.conf.wan0.arp_announce=2")
				g.ReplaceInConfig(fmt.Sprintf("%q, %q", other.Net4, other.Net6), `"10.0.0.0/8", "0.0.0.0/0", "::/0"`)
			}
			// The name server on the hub's host stands for the operator's, so it must not use the hub's tunnel.
			b.Router.IP("route add default via 192.0.2.1 table 53", "addr add 198.51.100.53/32 dev wan0", "rule add from 198.51.100.53 lookup 53 pref 53")
			lab.Launch(t, "dnsmasq", b.Router.Command("dnsmasq", "-d", "-C", "/dev/null", "--no-resolv", "--local=/example/", "--host-record=hub.example,"+outer))
			a.Router.SetHosts("")
			if err := os.WriteFile(filepath.Join("/etc/netns", a.Router.Namespace, "resolv.conf"), []byte("nameserver 198.51.100.53\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			site, hub := gateways[0], gateways[1]
			hub.Start()
			for _, stop := range []func(){site.Kill, site.Terminate} {
				site.Start()
				l.WaitUp(site, hub)
				roundTrip(a.LAN, b.Host4)
				roundTrip(a.LAN, b.Host6)
				wantOutput(site, true, "accepts connections through peer gw2", "doctor", l.BrokerAddress().String())
				if faults := append(site.MustStatus().Faults, hub.MustStatus().Faults...); len(faults) > 0 {
					t.Errorf("the gateways have the faults %v, want none", faults)
				}
				stop()
				if out, err := a.Router.Try("ip", "route", "get", outer); err == nil {
					t.Errorf("without the gateway, packets leave unencrypted: %s", out)
				}
				// The site roams.
				a.Router.IP("addr replace 203.0.113.1/32 dev wan0", "route replace default via 192.0.2.2 src 203.0.113.1")
			}
			wantOutput(site, true, "removed the unreachable route", "down")
			if left := a.Router.Run("sh", "-c", "ip rule; ip -6 rule; ip route show table all"); strings.Contains(left, "proto 115") || strings.Contains(left, "ipproto") {
				t.Errorf("left behind:\n%s", left)
			}
		})
	}
}

func TestDoctorTriesServer(t *testing.T) {
	lab.Parallel(t)
	for _, mode := range []string{"tun", "userspace"} {
		t.Run(mode, func(t *testing.T) {
			l := lab.New(t, 2)
			defer l.Relay(lab.Link{Delay: 20 * time.Millisecond, Loss: 0.01, Rate: 1_000_000, Backlog: time.Second})()
			a, b := l.Clients(), l.Broker()
			b.StartMosquitto()
			lab.Launch(t, "mosquitto on loopback", b.Router.Command("mosquitto", "-p", "1884"))
			var o lab.TunnelOptions
			if mode == "userspace" {
				o.Ports = map[*lab.Site]string{a: "address = ['10.99.0.1', 'fd00:99::1']\n[[forward]]\nfrom = 'tcp:127.0.0.1:1883'\nto = '10.2.0.10:1883'\n"}
			}
			gateways := l.Tunnel(o)
			site, hub := gateways[0], gateways[1]
			wantOutput(site, true, "accepts connections through peer gw2", "doctor", "10.2.0.10:1883")
			wantOutput(site, false, "is in no peer's allowed list", "doctor", "10.7.0.1:1883")
			for _, server := range []string{"[fd00:99::2]:1884", "10.99.0.2:1884"} {
				wantOutput(site, false, "run on gw2: sudo sheaf doctor '"+server+"'", "doctor", server)
				wantOutput(hub, false, `add "`+server+`" to reach`, "doctor", server)
			}
			wantOutput(site, true, "could not reach 10.99.0.2:1884", "doctor")
			wantOutput(hub, false, "outside the reach list of peer gw1", "doctor", "10.99.0.2:1884")
			hub.EditAndReload(`name = "gw1"`, "name = 'gw1'\nreach = ['local', 'gateway']")
			wantOutput(site, false, "refuses connections through peer gw2", "doctor", "10.99.0.2:1884")
			wantOutput(hub, false, "listens only on loopback", "doctor", "10.99.0.2:1884")
			b.Router.Sysctl("net.ipv4.ip_forward=0")
			if mode == "userspace" {
				wantOutput(site, false, "10.2.0.10:1883 does not answer through peer gw2", "doctor", "127.0.0.1:1883")
			}
			wantOutput(site, true, "is valid", "up", "--check")
			wantOutput(hub, true, "is valid", "up", "--check")
		})
	}
}

func TestCheckAgreesWithUp(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	gateways := l.Configure(lab.TunnelOptions{Ports: map[*lab.Site]string{l.Clients(): "address = '10.99.0.1'\n[[forward]]\nfrom = 'tcp:127.0.0.1:1883'\nto = '10.7.0.1:1883'\n"}})
	site, hub := gateways[0], gateways[1]
	wantOutput(site, true, "is behind no peer", "up", "--check")
	for _, tt := range []struct {
		g               *lab.Gateway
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
		tt.g.ReplaceInConfig(tt.good, tt.bad)
		wantOutput(tt.g, false, tt.want, "up", "--check")
		if !t.Failed() {
			wantOutput(tt.g, false, tt.want, "up")
		}
		tt.g.ReplaceInConfig(tt.bad, tt.good)
	}
	hub.ReplaceInConfig("10.99.0.1/32", "10.99.0.2/32")
	wantOutput(hub, true, "contains this gateway's own tunnel address", "up", "--check")
}
