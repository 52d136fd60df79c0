//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/mqttclient"
)

// An adoptionLab has devices that dial a broker's public address through a router with NAT, a stateful firewall
// and strict rp_filter. The hub accepts the first of the router's two LANs.
//
//	10.1.0.10 --+
//	            +-- plant ~~~~~~~~~~~~~ hub, with mosquitto on the ports 1883 and 8080
//	10.1.9.10 --+   192.0.2.1           192.0.2.2
type adoptionLab struct {
	*deployment.Lab
	broker            *lab.Process
	server, otherPort netip.AddrPort
	// device is in the accepted LAN and outsider in the other one. uplink is the router's public address.
	device, outsider, uplink netip.Addr
	lan                      string
	clients                  int
}

func newAdoptionLab(t *testing.T, setup deployment.Setup) *adoptionLab {
	l := &adoptionLab{Lab: deployment.New(t, setup)}
	pick := func(v4, v6 string) string {
		return map[bool]string{false: v4, true: v6}[setup.IP == deployment.OverIPv6]
	}
	hub := netip.MustParseAddr(pick("192.0.2.2", "2001:db8::2"))
	if hub.Is6() { // The lab's own addresses are private, and an unencrypted client would have no direct path to them.
		l.Hub.IP("addr add 2001:db8::2/64 dev wan0 nodad")
		l.Plant.IP("addr add 2001:db8::1/64 dev wan0 nodad")
	}
	l.server, l.otherPort = netip.AddrPortFrom(hub, 1883), netip.AddrPortFrom(hub, 8080)
	l.device, l.outsider = netip.MustParseAddr(pick("10.1.0.10", "fd00:1::10")), netip.MustParseAddr(pick("10.1.9.10", "fd00:9::10"))
	l.uplink, l.lan = hub.Prev(), pick("10.1.0.0/24", "fd00:1::/64")
	l.Plant.IP("addr add " + pick("10.1.9.1/24", "fd00:9::1/64 nodad") + " dev lan0")
	l.Plant.LAN.IP("addr add "+pick("10.1.9.10/24", "fd00:9::10/64 nodad")+" dev eth0", "route add default via "+pick("10.1.0.1", "fd00:1::1"))
	l.Plant.Sysctl("net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.default.rp_filter=1")
	l.Plant.Run("nft", `table inet filter {
		chain nat { type nat hook postrouting priority 100; oifname wan0 masquerade random; }
		chain forward { type filter hook forward priority 0; policy drop; ct state established,related accept; iifname lan0 oifname wan0 accept; }
		chain strict { type filter hook forward priority -1; ct state invalid drop; iifname sheaf0 ct state new drop; }
	}`)
	l.broker = l.Hub.Start(`printf 'user root\nallow_anonymous true\nlistener 1883\nlistener 8080\n' >/run/broker.conf && exec mosquitto -c /run/broker.conf`)
	l.broker.AwaitOutput("running")
	l.InitHub("--broker 1883")
	return l
}

// set changes the list of adopted servers, and returns the output with the exit code.
func (l *adoptionLab) set(operator string) string {
	return l.Hub.Sh(fmt.Sprintf("sheaf set 'adopt%s%v'; echo exit $?", operator, l.server))
}

// adoptWithoutLAN adopts the server for a site of which the hub knows no subnet.
func (l *adoptionLab) adoptWithoutLAN() {
	l.T.Helper()
	l.Hub.WantOutput(fmt.Sprintf("sheaf set 'adopt+=%v'", l.server), "Accepted, but the hub knows no LAN of the site.*exit 0")
}

func (l *adoptionLab) mustSet(operator string) {
	l.T.Helper()
	if out := l.set(operator); !strings.Contains(out, "In effect") || !strings.Contains(out, "exit 0") {
		l.T.Fatalf("adopt%s:\n%s", operator, out)
	}
}

// A subscriber is an idle client. It does not ping within the time that the test waits for a reset.
type subscriber struct {
	*lab.MQTTClient
	topic  string
	source string // source is the address that the broker sees.
	direct bool
}

// subscribe connects a client. Without an address, the host chooses one.
func (l *adoptionLab) subscribe(h *userhost.Host, from netip.Addr, server netip.AddrPort) subscriber {
	l.T.Helper()
	l.clients++
	id := fmt.Sprint("client-", l.clients)
	c := h.ConnectMQTT(id, from, server, nil)
	c.SubscribeTo(id)
	l.broker.AwaitOutput(" as " + id + " ")
	source := regexp.MustCompile(`connected from (\S+):\d+ as ` + id + " ").FindStringSubmatch(l.broker.Log.String())[1]
	return subscriber{c, id, source, source == l.uplink.String()}
}

// wantPath connects a device and a program on the gateway, which must both take the given path.
func (l *adoptionLab) wantPath(direct bool) []subscriber {
	l.T.Helper()
	both := []subscriber{l.subscribe(l.Plant.LAN, l.device, l.server), l.subscribe(l.Plant, netip.Addr{}, l.server)}
	for _, c := range both {
		if c.direct != direct {
			l.T.Fatalf("%v: direct is %v, want %v\n%s", c.Local, c.direct, direct, l.Plant.Sh("ip rule; ip -6 rule; sheaf status || true"))
		}
	}
	l.wantServed(both...)
	return both
}

func (l *adoptionLab) wantServed(clients ...subscriber) {
	l.T.Helper()
	for _, c := range clients {
		l.Hub.Sh("mosquitto_pub -h 127.0.0.1 -m x -t " + c.topic)
		c.Want("x")
	}
}

func (l *adoptionLab) wantReset(clients []subscriber) {
	l.T.Helper()
	for _, c := range clients {
		c.WantClosed()
	}
}

const (
	listRules    = "(ip rule; ip -6 rule) | grep -c dport || true"
	listFindings = "sheaf doctor | grep -E '^(FAIL|[a-z]+ +adoption|warn +redirect)'"
)

// awaitNoRules waits until the site has finished giving the server back.
func (l *adoptionLab) awaitNoRules() { l.Plant.AwaitOutput(listRules, "^0\n") }

// awaitIdleClients waits until the clients on the direct path have acknowledged all of the broker's data.
// The link loses packets, and a client answers the broker's retransmission with another ACK.
func (l *adoptionLab) awaitIdleClients() {
	l.Hub.AwaitOutput(fmt.Sprintf("ss -Htni state established dst '[%v]' sport = :%d | grep -c unacked: || true",
		l.uplink, l.server.Port()), "^0\n")
}

// TestAdoptedDevicesChangePaths takes devices into the tunnel and out again in each way. Whenever the path changes, the
// idle subscribers on the old one must be reset. The other port and the other LAN must never notice.
func TestAdoptedDevicesChangePaths(t *testing.T) {
	for _, test := range []struct {
		setup      deployment.Setup
		packetMode bool
		// isBlocked makes the firewall keep the devices from a slim gateway's port.
		isBlocked bool
	}{
		{deployment.Setup{IP: deployment.OverIPv4, Build: deployment.FullBuild, Clients: deployment.ClientsMapped}, false, false},
		{deployment.Setup{IP: deployment.OverIPv4, Build: deployment.FullBuild, Clients: deployment.ClientsInLAN}, true, false},
		{deployment.Setup{IP: deployment.OverIPv6, Build: deployment.FullBuild, Clients: deployment.ClientsInLAN}, false, false},
		{deployment.Setup{IP: deployment.OverIPv4, Build: deployment.SlimBuild, Clients: deployment.ClientsMapped}, false, false},
		{deployment.Setup{IP: deployment.OverIPv6, Build: deployment.SlimBuild, Clients: deployment.ClientsInLAN}, true, false},
		{deployment.Setup{IP: deployment.OverIPv4, Build: deployment.SlimBuild, Clients: deployment.ClientsInLAN}, false, true},
	} {
		t.Run(fmt.Sprintf("%s,%s,%s,packet=%v,blocked=%v", test.setup.IP, test.setup.Build, test.setup.Clients, test.packetMode, test.isBlocked), func(t *testing.T) {
			l := newAdoptionLab(t, test.setup)
			l.Join(" --subnet "+l.lan+map[bool]string{true: " --map 10.128.0.0/16"}[test.setup.Clients == deployment.ClientsMapped], "")
			if test.isBlocked { // Join would print the rule that opens this chain, and the gateway tests its port when it starts.
				l.Plant.Run("nft", "table inet guard { chain input { type filter hook input priority 0; iifname sheaf0 tcp dport 4749 reject with tcp reset; }; }")
				l.killPlant()
				l.Plant.StartGateway("sheaf up")
				l.Plant.AwaitSplit("plant")
			}
			if test.packetMode {
				l.Hub.Sh("sheaf set split.enabled=false")
			}
			l.changePaths(test.isBlocked, test.packetMode)
		})
	}
}

func (l *adoptionLab) changePaths(isBlocked, packetMode bool) {
	bystanders := []subscriber{l.subscribe(l.Plant.LAN, l.device, l.otherPort), l.subscribe(l.Plant.LAN, l.outsider, l.server)}
	clients := l.wantPath(true)

	l.T.Log("adoption")
	l.mustSet("+=")
	l.wantReset(clients)
	clients = l.wantPath(false)
	if split := l.Plant.Status().Peers[0].Split; !packetMode && !isBlocked && split.Connections != len(clients) {
		l.T.Errorf("split mode has %d connections, want %d", split.Connections, len(clients))
	}
	bystanders = append(bystanders, l.subscribe(l.Plant.LAN, l.device, l.otherPort), l.subscribe(l.Plant.LAN, l.outsider, l.server))
	l.Plant.WantOutput("sheaf status", "adopted +TCP to "+regexp.QuoteMeta(l.server.String())+" uses the tunnel")
	l.Plant.WantOutput(listFindings, `^ok +adoption [^\n]* uses the tunnel[^\n]*\nexit 0`)

	l.T.Log("a network manager deletes the rules")
	l.Plant.Sh("ip rule flush pref 116; ip -6 rule flush pref 116")
	l.Plant.AwaitOutput("ip rule; ip -6 rule", "from "+l.lan+" .* dport 1883")
	l.wantServed(clients...)

	l.T.Log("the tunnel is blocked while a device connects")
	l.Hub.Run("nft", "table inet block { chain input { type filter hook input priority 0; meta l4proto { tcp, udp } th dport 4747 drop; }; }")
	began := time.Now()
	lab.Eventually(l.T, lab.HangGuard, func() string {
		c, err := mqttclient.Connect(mqttclient.Options("tcp://"+l.server.String(), l.Plant.LAN.Dial(l.device), "retrying").SetProtocolVersion(4))
		if err != nil {
			return err.Error()
		}
		c.Disconnect(0)
		return ""
	})
	l.T.Logf("it has connected after %v", time.Since(began))
	l.wantReset(clients)
	clients = l.wantPath(true)
	l.Plant.WantOutput("sheaf status", "uses the direct path, because the tunnel is down")
	l.Hub.Run("nft", "delete table inet block")
	if isBlocked {
		l.Plant.AwaitOutput("sheaf status", "must first stay up for 30s")
		l.wantServed(clients...)
	} else {
		l.Plant.AwaitOutput("sheaf status", "uses the tunnel, [^\n]*on the direct path: the tunnel was down")
		l.wantPath(false)
		l.wantServed(clients...)
		l.Hub.AwaitOutput("sheaf status", "devices on the direct path")
		l.Hub.Sh("sheaf set --reconnect")
	}
	l.Plant.AwaitOutput("sheaf status", "uses the tunnel")
	l.wantReset(clients)
	clients = l.wantPath(false)

	l.T.Log("the site is killed, and starts again without its hub")
	l.killPlant()
	direct := l.wantPath(true)
	l.awaitIdleClients()
	l.Hub.StopGateway()
	l.Plant.StartGateway("exec sheaf up")
	l.wantReset(clients)
	l.awaitNoRules()
	l.wantServed(direct...)
	l.Hub.StartGateway("exec sheaf up")
	l.wantReset(direct)
	clients = l.wantPath(false)

	l.T.Log("the site stops")
	l.Plant.StopGateway()
	l.wantReset(clients)
	l.Plant.WantOutput(listRules, "^0\n")
	clients = l.wantPath(true)
	l.Plant.StartGateway("exec sheaf up")
	l.wantReset(clients)
	clients = l.wantPath(false)

	l.T.Log("the server is given back")
	l.mustSet("-=")
	l.wantReset(clients)
	l.awaitNoRules()
	l.wantPath(true)
	l.Plant.WantOutput(listFindings, "^exit 1")

	l.wantServed(bystanders...)
	for _, c := range bystanders {
		if !c.direct {
			l.T.Errorf("%v has used the tunnel", c.Local)
		}
	}
}

func (l *adoptionLab) killPlant() {
	l.OrFatal(syscall.Kill(-l.Plant.Gateway.Cmd.Process.Pid, syscall.SIGKILL))
	<-l.Plant.Gateway.Done
	l.Plant.Gateway = nil
}

// TestAdoptionFollowsTheSite adopts a server for a site without a LAN. It then adds a LAN, whose packets the router's
// firewall does not forward to the tunnel at first.
func TestAdoptionFollowsTheSite(t *testing.T) {
	l := newAdoptionLab(t, deployment.Setup{IP: deployment.OverIPv4, Build: deployment.FullBuild})
	l.Join("", "")
	l.adoptWithoutLAN()
	device, program := l.subscribe(l.Plant.LAN, l.device, l.server), l.subscribe(l.Plant, netip.Addr{}, l.server)
	bound := l.subscribe(l.Plant, l.uplink, l.server)
	if !device.direct || program.direct || !bound.direct {
		t.Fatalf("direct: device %v, program %v, program that is bound to the uplink %v", device.direct, program.direct, bound.direct)
	}

	l.Hub.Sh("sheaf peer add-subnet plant " + l.lan)
	l.Hub.AwaitOutput("sheaf status", "reach setting for hub does not include 10.1.0.0/24.*join --refresh")
	l.Plant.Sh("sheaf join --refresh")
	const blocked = "chain forward of inet filter does not forward from 10.1.0.0/24 to sheaf0"
	l.Hub.AwaitOutput("sheaf status", "cannot adopt 192.0.2.2:1883: "+blocked)
	l.Plant.WantOutput("sheaf doctor", "warn +adoption [^\n]*"+blocked)
	l.wantServed(device, program, l.subscribe(l.Plant.LAN, l.device, l.server))

	l.Plant.Run("nft", "insert rule inet filter forward oifname sheaf0 accept")
	lab.Eventually(t, 2*lab.HangGuard, func() string { return lab.MissingUnless(!device.IsConnectionOpen(), "the device is still connected") })
	l.wantPath(false)
	l.wantServed(program)

	l.killPlant()
	l.Plant.Sh("sheaf down")
	l.Plant.WantOutput(listRules, "^0\n")
}

// TestAdoptedServerThatTheHubCannotReach has a broker that accepts only the devices' direct connections.
func TestAdoptedServerThatTheHubCannotReach(t *testing.T) {
	l := newAdoptionLab(t, deployment.Setup{IP: deployment.OverIPv4, Build: deployment.FullBuild})
	l.Join(" --subnet "+l.lan, "")
	l.mustSet("+=")
	l.Hub.Run("nft", "table inet block { chain input { type filter hook input priority 0; ip daddr 192.0.2.2 tcp dport 1883 iifname != wan0 drop; }; }")
	l.wantPath(true) // The device's first attempt succeeds.
	l.Hub.AwaitOutput("sheaf status", "cannot adopt 192.0.2.2:1883: connections through the tunnel get no answer")
}

// TestAdoptedSiteWithOneInterface has a gateway whose uplink address is in the adopted subnet, so its own direct
// connections match its policy rules.
func TestAdoptedSiteWithOneInterface(t *testing.T) {
	l := newAdoptionLab(t, deployment.Setup{IP: deployment.OverIPv4, Build: deployment.FullBuild})
	l.Plant.IP("route replace " + l.server.Addr().String() + " dev wan0 src 10.1.0.1")
	l.Join(" --subnet "+l.lan+" --map 10.128.0.0/16", "")
	l.mustSet("+=")
	l.wantPath(false)
	l.refuseTunnelledClients()
	l.wantPath(true)
	l.Plant.WantOutput("ip rule", "115:.* sport 15000-15999 .*goto 117")
}
