//go:build linux

package e2e

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
)

// A brokerLab has a device that dials its broker's public address. The hub's firewall drops all that
// comes from the tunnel. No host has a route to the site's LAN.
//
//	device ------ site -------+------- hub, or a router with a 1:1 NAT to the hub at 172.31.0.5
//	10.1.0.10   192.0.2.1     |      192.0.2.2
//	             with NAT     +------- other hosts
type brokerLab struct {
	*lab.Lab
	device, site, hub *userhost.Host
	broker            *lab.Process
}

const (
	adoptedPort  = "31883" // No parser has this port.
	siteAddress  = "192.0.2.1"
	mappedDevice = "10.128.0.10"
)

func newBrokerLab(t *testing.T, behindNAT bool) *brokerLab {
	lab.Require(t)
	return newBrokerLabWith(t, lab.Sheaf(t), behindNAT)
}

// newBrokerLabWith is newBrokerLab with the given program on both gateways.
func newBrokerLabWith(t *testing.T, program string, behindNAT bool) *brokerLab {
	lab.Parallel(t)
	l := &brokerLab{Lab: lab.New(t, 0)}
	l.device, l.site, l.hub = userhost.New(l.Lab, "device"), userhost.New(l.Lab, "site"), userhost.New(l.Lab, "hub")
	l.site.Peer, l.hub.Peer, l.site.LAN = l.hub, l.site, l.device
	l.plugIn(l.site.Node, siteAddress)
	addLAN(l.site.Node, l.device.Node, "10.1.0.1", "10.1.0.10")
	l.site.Run("nft", "table ip nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }")
	if behindNAT {
		router := l.AddNode("router")
		l.plugIn(router, "192.0.2.2")
		addLAN(router, l.hub.Node, "172.31.0.1", "172.31.0.5")
		router.Run("nft", `table ip nat {
			chain in { type nat hook prerouting priority -100; iifname wan0 dnat to 172.31.0.5; }
			chain out { type nat hook postrouting priority 100; oifname wan0 snat to 192.0.2.2; }
		}`)
	} else {
		l.plugIn(l.hub.Node, "192.0.2.2")
	}
	for _, h := range []*userhost.Host{l.site, l.hub} {
		h.Sh("install " + program + " /usr/bin/sheaf")
	}
	l.hub.Sh("sheaf init --metered --yes --endpoint 192.0.2.2")
	l.hub.Run("nft", `table inet closed {
		chain input { type filter hook input priority 0; policy drop; iifname != sheaf0 accept; }
		chain forward { type filter hook forward priority 0; iifname sheaf0 drop; }
	}`)
	return l
}

// plugIn connects a node to the Internet.
func (l *brokerLab) plugIn(n *lab.Node, address string) {
	n.IP("link add wan0 type veth peer name to-"+n.Name+" netns "+l.WAN.Namespace, "link set wan0 up", "addr add "+address+"/24 dev wan0")
	l.WAN.IP("link set to-" + n.Name + " master br0 up")
}

// addLAN puts a host behind a router.
func addLAN(router, host *lab.Node, gateway, address string) {
	router.Sysctl("net.ipv4.ip_forward=1")
	router.IP("link add lan0 type veth peer name eth0 netns "+host.Namespace, "link set lan0 up", "addr add "+gateway+"/24 dev lan0")
	host.IP("link set eth0 up", "addr add "+address+"/24 dev eth0", "route add default via "+gateway)
}

func startListeners(h *userhost.Host, config string) *lab.Process {
	p := h.Start("echo 'user root\nper_listener_settings true\n" + config + "' >/run/broker.conf && exec mosquitto -c /run/broker.conf")
	p.AwaitOutput("running")
	return p
}

// join starts the hub, and connects the site.
func (l *brokerLab) join() {
	l.hub.StartGateway("sheaf up")
	l.hub.Token = regexp.MustCompile(`sheaf1_\w+`).FindString(l.hub.Sh("sheaf invite plant --subnet 10.1.0.0/24 --map 10.128.0.0/16"))
	l.site.Sh("sheaf join --yes " + l.hub.Token)
	l.site.StartGateway("sheaf up")
	l.site.AwaitSplit("plant")
}

var newClient = regexp.MustCompile(`New client connected from (\S+):\d+ as (\S+)`)

// awaitSource publishes from the device, with the flags of mosquitto_pub, until the broker sees it at an address.
func (l *brokerLab) awaitSource(flags, want string) {
	l.T.Helper()
	lab.Eventually(l.T, 2*time.Minute, func() string {
		id := fmt.Sprint("device-", time.Now().UnixNano())
		out := l.device.Sh("timeout 5 mosquitto_pub -q 1 -t x -m x -i " + id + " " + flags + "; echo exit $?")
		for _, m := range newClient.FindAllStringSubmatch(l.broker.Log.String(), -1) {
			if m[2] == id && m[1] == want && out == "exit 0\n" {
				return ""
			}
		}
		time.Sleep(300 * time.Millisecond)
		return fmt.Sprintf("the broker does not see %s at %s: %s%s%s", id, want, out, l.broker.Log.String(), l.hub.Gateway.Log.String())
	})
}

// wantTLSAtSite is like awaitSource, and also checks that a further TLS connection has ended at the site.
func (l *brokerLab) wantTLSAtSite(flags, source string) {
	l.T.Helper()
	before := l.hub.Status().Adopted[0].TLSAtSites
	l.awaitSource(flags, source)
	if a := l.hub.Status().Adopted[0]; a.TLSAtSites == before {
		l.T.Errorf("no further TLS has ended at the site: %+v", a)
	}
}

func TestAdoptedBrokerInEachPlace(t *testing.T) {
	const (
		open = "listener " + adoptedPort + " %s\nallow_anonymous true\n"
		// A device that reaches this listener is refused.
		decoy = "listener " + adoptedPort + " %s\nallow_anonymous false\n"
	)
	for name, c := range map[string]struct {
		behindNAT bool
		start     func(*brokerLab) *lab.Process
		// host is what the device dials, and source where the broker sees it once it is adopted.
		host, source, says string
	}{
		"on the hub": {host: "192.0.2.2", source: mappedDevice, says: "nft insert rule inet closed input [^\n]*" + adoptedPort, start: func(l *brokerLab) *lab.Process {
			return startListeners(l.hub, fmt.Sprintf(open+decoy, "192.0.2.2", "127.0.0.1"))
		}},
		"behind a NAT": {behindNAT: true, host: "gw.example.net", source: "172.31.0.5", says: "connects to 172.31.0.5:.*at the hub's address", start: func(l *brokerLab) *lab.Process {
			return startListeners(l.hub, fmt.Sprintf(open+decoy, "172.31.0.5", "127.0.0.1"))
		}},
		"in the LAN": {host: "192.0.2.2", source: "10.2.0.1", says: "connects to 10.2.0.10:.*at the hub's address", start: func(l *brokerLab) *lab.Process {
			host := userhost.New(l.Lab, "broker")
			addLAN(l.hub.Node, host.Node, "10.2.0.1", "10.2.0.10")
			l.hub.Run("nft", "table ip nat { chain in { type nat hook prerouting priority -100; iifname wan0 tcp dport "+adoptedPort+" dnat to 10.2.0.10; }; }")
			startListeners(l.hub, fmt.Sprintf(decoy, "192.0.2.2"))
			return startListeners(host, fmt.Sprintf(open, "10.2.0.10"))
		}},
		"on another host": {host: "192.0.2.3", source: "192.0.2.2", says: "at the hub's address 192.0.2.2", start: func(l *brokerLab) *lab.Process {
			host := userhost.New(l.Lab, "broker")
			l.plugIn(host.Node, "192.0.2.3")
			startListeners(l.hub, fmt.Sprintf(decoy, "0.0.0.0"))
			return startListeners(host, fmt.Sprintf(open, "192.0.2.3"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newBrokerLab(t, c.behindNAT)
			l.broker = c.start(l)
			l.join()
			server, dial := c.host+":"+adoptedPort, "-h "+c.host+" -p "+adoptedPort
			l.awaitSource(dial, siteAddress)

			l.hub.WantOutput("sheaf set --site plant adopt+="+server, c.says+".*exit 0")
			if c.source == mappedDevice { // Only there do the packets meet the hub's firewall.
				l.hub.WantOutput("sheaf doctor", "drops TCP connections from the tunnel to "+server)
				l.hub.Sh("nft insert rule inet closed input iifname sheaf0 tcp dport " + adoptedPort + " accept")
			}
			l.awaitSource(dial, c.source)
			if peer := l.hub.Status().Peers[0]; peer.Split.Opened == 0 || peer.Split.PacketMode > 0 {
				t.Errorf("split mode has not carried the connection: %+v", peer.Split)
			}
			l.hub.WantOutput("sheaf status --verbose", "adopted server "+server+" for 1 site")
			l.hub.WantOutput("sheaf doctor", `ok +reachability[^\n]*:`+adoptedPort+`.*no problems found`)

			l.hub.Sh("sheaf set split.enabled=false")
			l.site.AwaitOutput("sheaf status --json", `"off": true`)
			opened := l.hub.Status().Peers[0].Split.Opened
			l.awaitSource(dial, c.source)
			if now := l.hub.Status().Peers[0].Split.Opened; now != opened {
				t.Errorf("%d connections have used split mode after it was turned off", now-opened)
			}

			l.hub.WantOutput("sheaf set adopt-="+server+" && grep -c adoption /etc/sheaf/sheaf.toml", "In effect.*\n0\n")
			l.awaitSource(dial, siteAddress)
			if refused := l.hub.Status().Peers[0].Refused; refused > 0 {
				t.Errorf("the hub has refused %d packets", refused)
			}
		})
	}
}

// The hub follows a name to another host, and keeps its addresses when it starts without a DNS.
func TestAdoptedNameIsFollowed(t *testing.T) {
	l := newBrokerLab(t, false)
	host := userhost.New(l.Lab, "broker")
	l.plugIn(host.Node, "192.0.2.3")
	host.IP("addr add 192.0.2.4/24 dev wan0")
	for i, h := range []*userhost.Host{l.site, l.hub, host} {
		h.IP(fmt.Sprintf("addr add 2001:db8::%d/64 dev wan0", i+1))
	}
	l.site.Sysctl("net.ipv6.conf.all.forwarding=1")
	l.site.IP("addr add fd00:1::1/64 dev lan0")
	l.device.IP("addr add fd00:1::10/64 dev eth0", "route add default via fd00:1::1")
	l.broker = startListeners(host, "listener 1883\nallow_anonymous true\n")
	l.join()
	l.hub.Sh(`sheaf peer add-subnet plant fd00:1::/64 && echo nameserver 127.0.0.1 >/etc/resolv.conf && cp /etc/hosts /run/hosts &&
		printf '%s mqtt.example.net\n' 192.0.2.3 2001:db8::3 >>/etc/hosts`)
	l.site.Sh("sheaf join --refresh")
	l.hub.WantOutput("sheaf set adopt+=mqtt.example.net:1883", "In effect.*exit 0")
	l.awaitSource("-h 192.0.2.3", "192.0.2.2")
	l.awaitSource("-h 2001:db8::3", "2001:db8::2")
	l.awaitSource("-h 192.0.2.4", siteAddress)

	l.hub.Sh("sed -i s/192.0.2.3/192.0.2.4/ /etc/hosts")
	l.awaitSource("-h 192.0.2.4", "192.0.2.2")

	l.hub.Sh("cp /run/hosts /etc/hosts")
	l.hub.StartGateway("sheaf up")
	l.hub.AwaitOutput("sheaf status", "adopted server mqtt.example.net:1883: the sites keep its last addresses")
	l.awaitSource("-h 192.0.2.4", "192.0.2.2")
}

// renew installs a certificate as certbot does, and makes the broker use it if that runs.
func (l *brokerLab) renew(ca *certtest.CA, serial int64) {
	certificate, key := certtest.Write(l.T, l.Dir, "broker", ca.Issue(l.T, certtest.Leaf{Hosts: []string{"gw.example.net"}, Serial: serial}))
	l.hub.Sh(fmt.Sprintf(`mkdir -p -m 700 /etc/letsencrypt/{live,archive}{,/gw} && cd /etc/letsencrypt/live/gw &&
		install -m 644 %s ../../archive/gw/fullchain%[3]d.pem && install -m 600 %[2]s ../../archive/gw/privkey%[3]d.pem &&
		ln -sf ../../archive/gw/fullchain%[3]d.pem fullchain.pem && ln -sf ../../archive/gw/privkey%[3]d.pem privkey.pem`, certificate, key, serial))
}

// awaitSerial waits until the device is shown a certificate.
func (l *brokerLab) awaitSerial(ca *certtest.CA, serial int64) {
	l.T.Helper()
	lab.Eventually(l.T, lab.HangGuard, func() string {

		conn, err := l.device.Dial(netip.MustParseAddr("10.1.0.10"))(l.T.Context(), "tcp", "192.0.2.2:8883")
		l.OrFatal(err)
		secured := tls.Client(conn, &tls.Config{RootCAs: ca.Pool(), ServerName: "gw.example.net"})
		defer secured.Close()
		l.OrFatal(secured.Handshake()) // No connection may fail around a renewal.
		got := secured.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
		return lab.MissingUnless(got == serial, fmt.Sprint("the certificate has the serial ", got))
	})
}

// Like the packaged service, the gateway cannot read certbot's files once it has dropped its privileges.
func TestAdoptedTLSFollowsRenewals(t *testing.T) {
	const (
		files = "certfile /etc/letsencrypt/live/gw/fullchain.pem\nkeyfile /etc/letsencrypt/live/gw/privkey.pem\n"
		flags = " --certificate /etc/letsencrypt/live/gw/fullchain.pem --key /etc/letsencrypt/live/gw/privkey.pem"
	)
	l, ca := newBrokerLab(t, false), certtest.NewCA(t, "CA")
	caFile := l.Dir + "/ca.crt"
	certtest.WriteFile(t, caFile, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	l.renew(ca, 1)
	l.broker = startListeners(l.hub, "listener 8883 0.0.0.0\nallow_anonymous true\n"+files+
		"listener 8884 0.0.0.0\nrequire_certificate true\ncafile "+caFile+"\n"+files)
	l.hub.Sh("chown nobody /etc/letsencrypt/{live,archive}")
	l.join()
	dial := "-h gw.example.net -p 8883 --cafile " + caFile
	wantDecrypted := func(source string) {
		t.Helper()
		l.awaitSource(dial, source)
		const size = 50_000 // Encrypted, this message would cost at least as many bytes in each direction.
		before := l.site.Status().Link
		l.device.Sh(fmt.Sprintf("head -c %d /dev/zero | mosquitto_pub %s -q 1 -r -t big -s && mosquitto_sub %[2]s -t big -C 1 -W 20 >/dev/null", size, dial))
		if now := l.site.Status().Link; now.Sent-before.Sent > size/2 || now.Received-before.Received > size/2 {
			t.Fatalf("the link has gone from %+v to %+v:\n%s", before, now, l.site.Sh("sheaf status --verbose"))
		}
	}

	l.hub.WantOutput("sheaf set adopt+=gw.example.net:8884"+flags, "requires client certificates.*nothing has changed.*exit 2")
	l.hub.WantOutput("sheaf set adopt+=gw.example.net:8883", "saves little.*--certificate FILE --key FILE.*Accepted, but this host still needs the firewall rules.*exit 0")
	l.hub.Sh("nft insert rule inet closed input iifname sheaf0 tcp dport 8883 accept")
	l.awaitSource(dial, mappedDevice)
	l.hub.WantOutput("sheaf set"+flags+" adopt+=gw.example.net:8883", "terminates TLS.*uses a copy.*In effect.*exit 0")
	wantDecrypted(mappedDevice)

	// The hub gets the new certificate before the broker does. The devices still see the broker's.
	l.renew(ca, 2)
	copier := l.hub.Start("exec sheaf up --certificates")
	lab.Eventually(t, lab.HangGuard, func() string {
		return lab.MissingUnless(!strings.Contains(l.hub.Sh("sheaf doctor || true"), "has been renewed"), "the gateway has the old copy")
	})
	l.awaitSerial(ca, 1)
	wantDecrypted(mappedDevice)
	l.OrFatal(l.broker.Cmd.Process.Signal(syscall.SIGHUP))
	l.broker.AwaitOutput("Reloading config")
	l.awaitSerial(ca, 2)
	wantDecrypted(mappedDevice)
	l.hub.Sh("sheaf set split.enabled=false")
	l.site.AwaitOutput("sheaf status --json", `"off": true`)
	wantDecrypted(hubAddress)
	l.hub.WantOutput("sheaf doctor", `adoption +gw.example.net:8883: /etc/letsencrypt/live/gw/fullchain.pem expires on`)

	l.hub.WantOutput("sheaf set adopt-=gw.example.net:8883; ls /etc/sheaf", "forgotten its certificate.*\nkey\nsheaf.join\nsheaf.toml\n")
	l.hub.Finish(copier, false)
	l.awaitSource(dial, siteAddress)
}
