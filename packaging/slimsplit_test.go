package packaging

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"syscall"
	"testing"
	"time"

	"sheaf/engine/status"
)

// redirectRules are those of a site that has the key redirect.
const redirectRules = `table inet sheaf_split {
	chain clients {
		type nat hook prerouting priority -100;
		iifname "br-lan" fib daddr oifname "sheaf0" tcp dport 1883 redirect to :4748
	}
	chain programs {
		type nat hook output priority -100;
		oifname "sheaf0" tcp sport != 12000-14999 tcp dport 1883 redirect to :4748
	}
}`

// outputRules would also redirect the gateway's own connections.
const outputRules = `table inet wrong {
	chain own {
		type nat hook output priority -100;
		tcp dport 1883 redirect to :4748
	}
}`

// closedPort keeps the gateway from ending connections without a NAT rule.
const closedPort = `table inet closed {
	chain input {
		type filter hook input priority 0;
		tcp dport 4749 drop
	}
}`

// A device behind a slim gateway reaches a broker over IPv4 and IPv6, whatever is missing for split mode.
//
//	device ---- router (slim) ==== centre
//	10.3.0.2    10.1.0.1           10.2.0.1
func TestSlimSplit(t *testing.T) {
	const redirect, device, gateway = "[split]\nredirect = 4748", "10.3.0.2 fd00:3::2", "10.1.0.1 fd00:1::1"
	for _, test := range []struct {
		name, site, hub, rules string
		seen                   string // seen lists the sources that the broker sees.
		streams                uint64
	}{
		{"split", "[split]", "[split]", "", device, 2},
		{"hub declines", "[split]", "", "", device, 0},
		{"redirect", redirect, "[split]", redirectRules + "\n" + closedPort, device, 2},
		{"redirect without a rule", redirect, "[split]", "", device, 2},
		{"hub declines redirect", redirect, "", redirectRules, gateway, 0},
		{"rule would loop", redirect, "", redirectRules + "\n" + outputRules, " ", 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			router, centre, lan := startSlimSite(t, test.site, test.hub, test.rules)
			centre.reportSources(mqttPort)
			if seen := lan.ask("10.2.0.1:1883") + " " + lan.ask("[fd00:2::1]:1883"); seen != test.seen {
				t.Errorf("the broker saw %q, want %q", seen, test.seen)
			}
			if got := router.streams(); got != test.streams {
				t.Errorf("%d split connections, want %d", got, test.streams)
			}
			if test.streams == 0 || test.site != redirect {
				return
			}
			if seen := lan.ask("10.3.0.1:4748"); seen != "" {
				t.Errorf("a connection to the port itself reached a server as %s", seen)
			}
		})
	}
}

// The first clients come before the gateway has found that its port is closed. The later ones use packet mode at once.
func TestSlimSplitWithAClosedPort(t *testing.T) {
	router, centre, lan := startSlimSite(t, "[split]", "[split]", closedPort)
	centre.reportSources(mqttPort)
	var streams [2]uint64
	for i := range streams {
		if seen := lan.ask("10.2.0.1:1883") + " " + lan.ask("[fd00:2::1]:1883"); seen != "10.3.0.2 fd00:3::2" {
			t.Errorf("the broker saw %q", seen)
		}
		streams[i] = router.streams()
	}
	if streams[1] != streams[0] {
		t.Errorf("the split connections rose from %d to %d", streams[0], streams[1])
	}
}

// A program on the router itself uses split mode, or packet mode if the hub declines that.
func TestSlimSplitOfLocalPrograms(t *testing.T) {
	for name, test := range map[string]struct {
		site, hub, rules string
		streams          uint64
	}{
		"split":                 {"[split]", "[split]", "", 2},
		"hub declines":          {"[split]", "", "", 0},
		"redirect":              {"[split]\nredirect = 4748", "[split]", redirectRules, 2},
		"hub declines redirect": {"[split]\nredirect = 4748", "", redirectRules, 0},
	} {
		t.Run(name, func(t *testing.T) {
			router, centre, _ := startSlimSite(t, test.site, test.hub, test.rules)
			centre.reportSources(mqttPort)
			if seen := router.ask("10.2.0.1:1883") + " " + router.ask("[fd00:2::1]:1883"); seen != "10.1.0.1 fd00:1::1" {
				t.Errorf("the broker saw %q", seen)
			}
			if got := router.streams(); got != test.streams {
				t.Errorf("%d split connections, want %d", got, test.streams)
			}
		})
	}
}

// A gateway with redirect connects from the host itself, past the firewall, but only to the servers that its own file covers.
func TestSlimSplitServesOnlyCoveredServers(t *testing.T) {
	const closed = "table inet closed { chain in { type filter hook input priority 0; iifname sheaf0 tcp dport { 1883, 8000 } reject with tcp reset; }; }"
	router, centre, _ := startSlimSite(t, "[split]\nredirect = 4748", "[split]\nserver = ['10.1.0.1:1883', '10.1.0.1:8000']", closed)
	for port, want := range map[string]string{mqttPort: router.address, bulkPort: ""} {
		router.reportSources(port)
		if seen := centre.ask(net.JoinHostPort(router.address, port)); seen != want {
			t.Errorf("port %s: the server saw %q, want %q", port, seen, want)
		}
	}
}

// newSlimSite creates the three hosts, and starts no gateway.
func newSlimSite(t *testing.T) (router, centre, lan *routerHost) {
	router, centre = newRouters(t, runtime.GOARCH+"-slim")
	router.address6, router.subnets = "'fd00:1::1/64'", "'fd00:1::1', '10.3.0.0/24', 'fd00:3::/64'"
	centre.address6, centre.subnets = "'fd00:2::1/64'", "'fd00:2::1'"
	lan = &routerHost{t: t, ns: router.ns + "-lan"}
	run(t, "ip", "netns", "add", lan.ns)
	t.Cleanup(func() { run(t, "ip", "netns", "del", lan.ns) })
	run(t, "ip", "netns", "exec", router.ns, "sh", "-ec", fmt.Sprintf(`
		for f in ipv4/ip_forward ipv6/conf/all/forwarding; do echo 1 >/proc/sys/net/$f; done
		echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
		ip link set lo up; ip link add br-lan up type veth peer name eth0 netns %s
		ip address add 10.3.0.1/24 dev br-lan; ip address add fd00:3::1/64 dev br-lan nodad`, lan.ns))
	run(t, "ip", "netns", "exec", lan.ns, "sh", "-ec", `
		ip link set eth0 up; ip address add 10.3.0.2/24 dev eth0; ip address add fd00:3::2/64 dev eth0 nodad
		ip route add default via 10.3.0.1; ip route add default via fd00:3::1`)
	run(t, "ip", "-n", centre.ns, "link", "set", "lo", "up") // The gateway detects IPv6 on that interface.
	return router, centre, lan
}

func startSlimSite(t *testing.T, siteTables, hubTables, rules string) (router, centre, lan *routerHost) {
	router, centre, lan = newSlimSite(t)
	write(t, router.path("rules"), rules+"\n")
	run(t, "ip", "netns", "exec", router.ns, "nft", "-f", router.path("rules"))
	centre.start(router, hubTables)
	router.start(centre, fmt.Sprintf("endpoint = '%s:4747'\n%s", centre.wan, siteTables))
	await(t, "sh", "-c", `"$0" status --json --control "$1" | grep '"up": *true'`, centre.binary, router.path("sock"))
	return router, centre, lan
}

// reportSources starts a server that answers each client's half-close with the client's address.
//
// Each family has its own listener. Package net tests for IPv6 once, in whichever namespace comes first.
func (h *routerHost) reportSources(port string) {
	h.inside(2, func(i int) error {
		l, err := net.Listen([]string{"tcp4", "tcp6"}[i], ":"+port)
		if err != nil {
			return err
		}
		h.t.Cleanup(func() { l.Close() })
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				if b, _ := io.ReadAll(c); string(b) == "who?" {
					fmt.Fprint(c, c.RemoteAddr().(*net.TCPAddr).IP)
				}
				c.Close()
			}
		}()
		return nil
	})
}

// ask returns the answer of a server from reportSources, or "" if the connection is refused or reset.
func (h *routerHost) ask(server string) string {
	var answer []byte
	h.inside(1, func(int) error {
		c, err := net.DialTimeout("tcp", server, time.Minute)
		if err == nil {
			defer c.Close()
			c.SetDeadline(time.Now().Add(time.Minute))
			io.WriteString(c, "who?")
			c.(*net.TCPConn).CloseWrite()
			answer, err = io.ReadAll(c)
		}
		if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		}
		return err
	})
	return string(answer)
}

// streams returns how many split connections the gateway has had.
func (h *routerHost) streams() uint64 {
	var s struct{ Peers []status.Peer }
	if err := json.Unmarshal([]byte(run(h.t, h.binary, "status", "--json", "--control", h.path("sock"))), &s); err != nil {
		h.t.Fatal(err)
	}
	if split := s.Peers[0].Split; split != nil {
		return split.Opened
	}
	return 0
}
