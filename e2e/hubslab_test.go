//go:build linux

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/tunnel"
)

// A hubsLab has a site with two hubs. The hubs and the router run FRR with the shipped
// configurations. All default routes lead to the WAN, which counts unencrypted packets.
//
//	                          +-- hub1 --+
//	clients -- site -- WAN ---+          +-- router -- broker
//	                          +-- hub2 --+
type hubsLab struct {
	*lab.Lab
	site   *lab.Gateway
	hubs   [2]*lab.Gateway
	router *lab.Node
	// routerPID is the process ID of the router's bgpd.
	routerPID int
}

func newHubsLab(t *testing.T) *hubsLab {
	l := &hubsLab{Lab: lab.New(t, 2)}
	l.RequireProgram("/usr/lib/frr/bgpd", "frr")
	l.site, l.router = l.newGateway(l.Clients()), l.Broker().Router
	l.WAN.IP("addr add 192.0.2.254/24 dev br0", "addr add fd00:ff::254/64 dev br0 nodad")
	l.WAN.Run("nft", `add table inet t; add counter inet t leaks
		add chain inet t c { type filter hook prerouting priority 0; }
		add rule inet t c ip daddr 10.0.0.0/8 counter name leaks drop
		add rule inet t c ip6 daddr fd00::/28 counter name leaks drop`)
	l.WAN.IP("link add relay type veth peer name uplink", "link set relay up", "link set uplink master br0 up", "link set "+l.Clients().Port+" nomaster")
	l.WAN.DisableOffloads("uplink")
	l.WAN.StartRole("relay", lab.Link{A: l.Clients().Port, B: "relay", Delay: 20 * time.Millisecond, Loss: 0.001, Rate: 10e6, Backlog: 100 * time.Millisecond})
	l.router.IP("link add core address 02:00:00:00:03:fe type bridge forward_delay 0 mcast_snooping 0", "link set core up",
		"addr add 10.3.0.254/24 dev core", "addr add fd00:3::254/64 dev core nodad")
	l.routerPID = startFRR(l.router, "frr-router.conf", strings.NewReplacer())
	settings := "tun.address = ['10.99.0.1/24', 'fd00:99::1/64']\n"
	for i := range l.hubs {
		l.hubs[i] = l.addHub(i + 1)
		settings += fmt.Sprintf("[[peer]]\nname = 'hub%d'\ngroup = 'hubs'\nendpoint = '192.0.2.1%[1]d:4747'\nfingerprint = %q\nallowed = [%q, %q]\n",
			i+1, l.hubs[i].Fingerprint, l.Broker().Net4, l.Broker().Net6)
	}
	for _, n := range []*lab.Node{l.Clients().Router, l.router, l.hubs[0].Site.Router, l.hubs[1].Site.Router} {
		n.IP("route add default via 192.0.2.254", "route add default via fd00:ff::254")
	}
	l.writeConfig(l.site, settings)
	return l
}

func (l *hubsLab) addHub(i int) *lab.Gateway {
	n := l.AddNode(fmt.Sprint("hub", i))
	n.Sysctl("net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	n.IP("link add wan0 type veth peer name "+n.Name+" netns "+l.WAN.Namespace, "link set wan0 up",
		"link add lan0 type veth peer name "+n.Name+" netns "+l.router.Namespace, "link set lan0 up",
		fmt.Sprintf("addr add 192.0.2.1%d/24 dev wan0\naddr add fd00:ff::1%[1]d/64 dev wan0 nodad", i),
		fmt.Sprintf("addr add 10.3.0.%d/24 dev lan0\naddr add fd00:3::%[1]d/64 dev lan0 nodad", i),
		"route add 10.2.0.0/24 via 10.3.0.254", "route add fd00:2::/64 via fd00:3::254")
	g := l.newGateway(&lab.Site{Router: n, Port: n.Name})
	l.plugIn(g)
	startFRR(n, "frr.conf", strings.NewReplacer("65001", fmt.Sprint(65000+i)))
	l.writeConfig(g, fmt.Sprintf(`listen = ":4747"
tun = {address = ["10.99.0.1%d/24", "fd00:99::1%[1]d/64"], routes = "connected"}
health = {connect = %q}
peer = [{name = "site", fingerprint = %q, allowed = [%q, %q]}]`, i, l.BrokerAddress(), l.site.Fingerprint, l.Clients().Net4, l.Clients().Net6))
	return g
}

// plugIn connects a hub to the WAN and to the router.
func (l *hubsLab) plugIn(hub *lab.Gateway) {
	l.WAN.IP("link set " + hub.Site.Port + " master br0 up")
	l.router.IP("link set " + hub.Site.Port + " master core up")
}

// plugInWithAbandonedConnection is like plugIn, but the router's bgpd finds two connections from the hub waiting, of which
// the first is closed. That happens by chance if the hub's connect timer expires just as its LAN returns.
func (l *hubsLab) plugInWithAbandonedConnection(hub *lab.Gateway) {
	const routerBGP, ownPort = "10.3.0.254:179", 20179
	n := hub.Site.Router
	l.router.Run("nft", fmt.Sprintf(`table ip hold {
		chain input { type filter hook input priority 0; tcp dport 179 tcp flags syn tcp sport != %d drop; }
	}`, ownPort))
	l.plugIn(hub)
	lab.Eventually(l.T, lab.HangGuard, func() string {
		out, err := n.Try("ping", "-c1", "-W1", "10.3.0.254")
		return lab.MissingUnless(err == nil, out)
	})
	l.signalRouter(syscall.SIGSTOP)
	defer l.signalRouter(syscall.SIGCONT)
	err := n.Inside(func() error {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{Port: ownPort}, Timeout: lab.HangGuard}
		conn, err := dialer.Dial("tcp", routerBGP)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		l.T.Fatal(err)
	}
	l.router.Run("nft", "delete table ip hold")
	lab.Eventually(l.T, lab.HangGuard, func() string {
		sockets := n.Run("ss", "-Hnt", "state", "established")
		return lab.MissingUnless(strings.Contains(sockets, routerBGP), "the hub has not connected to the router:\n"+sockets)
	})
}

// signalRouter sends a signal to the router's bgpd.
func (l *hubsLab) signalRouter(signal syscall.Signal) {
	if err := syscall.Kill(l.routerPID, signal); err != nil {
		l.T.Fatal(err)
	}
}

func (l *hubsLab) newGateway(s *lab.Site) *lab.Gateway {
	base := filepath.Join(l.Dir, s.Router.Name)
	key, err := tunnel.GenerateKey()
	if err == nil {
		err = key.Save(base + ".key")
	}
	if err != nil {
		l.T.Fatal(err)
	}
	return &lab.Gateway{Site: s, Config: base + ".toml", Control: base + ".sock", Fingerprint: key.Fingerprint().String()}
}

func (l *hubsLab) writeConfig(g *lab.Gateway, settings string) {
	text := fmt.Sprintf("key = '%s.key'\ncontrol = %q\n%s\n", g.Site.Router.Name, g.Control, settings)
	if err := os.WriteFile(g.Config, []byte(text), 0o600); err != nil {
		l.T.Fatal(err)
	}
}

// startFRR runs FRR with one of the examples. "ip netns exec" makes a mount namespace, so the daemons
// share no file with the host's. They end when the network namespace is removed. It returns the process ID of bgpd.
func startFRR(n *lab.Node, example string, edit *strings.Replacer) (bgpd int) {
	t := n.Lab.T
	text, err := os.ReadFile(filepath.Join("..", "examples", "hubs", example))
	if err != nil {
		t.Fatal(err)
	}
	cmd := n.Command("sh", "-ec", `
		for dir in /run /var/tmp /etc/frr; do mount -t tmpfs none $dir; done
		install -d -o frr -g frr /run/frr
		cat >/etc/frr/frr.conf
		touch /etc/frr/vtysh.conf
		for daemon in zebra mgmtd staticd bfdd bgpd; do
			[ -x /usr/lib/frr/$daemon ] || continue # FRR 8 has no mgmtd.
			/usr/lib/frr/$daemon --daemon --vty_port 0 --profile datacenter >/run/log 2>&1 || { cat /run/log >&2; exit 1; }
		done
		vtysh --boot >&2
		cat /run/frr/bgpd.pid`)
	cmd.Stdin = strings.NewReader(edit.Replace(string(text)))
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err == nil {
		bgpd, err = strconv.Atoi(strings.TrimSpace(string(out)))
	}
	if err != nil {
		t.Fatalf("FRR on %s: %v\n%s", n.Name, err, &log)
	}
	return bgpd
}

// settle waits until exactly one hub announces the site, and the other one is healthy and has
// learnt that route. It returns the former.
func (l *hubsLab) settle() (active *lab.Gateway) {
	l.T.Helper()
	lab.Eventually(l.T, lab.HangGuard, func() string {
		var spare *lab.Gateway
		active = nil
		for _, hub := range l.hubs {
			switch s, err := hub.Status(); {
			case err != nil || s.Unhealthy != "" || len(s.Faults) > 0:
				return fmt.Sprint(hub.Name, ": ", err, s.Unhealthy, s.Faults)
			case s.Peers[0].Up:
				active = hub
			default:
				spare = hub
			}
		}
		if active == nil || spare == nil {
			return "the site is not connected to exactly one hub"
		}
		return l.missingRoute(active.Site.Router, "dev sheaf0") + l.missingRoute(spare.Site.Router, "dev lan0")
	})
	return active
}

// missingRoute returns "" if the node's routes to the clients contain want, for IPv4 and IPv6.
func (l *hubsLab) missingRoute(n *lab.Node, want string) string {
	for _, host := range []string{l.Clients().Host4.String(), l.Clients().Host6.String()} {
		if got, _ := n.Try("ip", "route", "get", host); !strings.Contains(got, want) {
			return fmt.Sprintf("%s: route to %s: got %q, want %q\n%s", n.Name, host, got, want, n.Run("ip", "route", "show", "table", "all"))
		}
	}
	return ""
}

func (l *hubsLab) leaked() bool {
	return !strings.Contains(l.WAN.Run("nft", "list counter inet t leaks"), "packets 0 ")
}
