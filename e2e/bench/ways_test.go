//go:build linux

package bench

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
)

// A way connects the two sites: sheaf, or an alternative that it is compared with.
type way struct {
	name string
	// only restricts the way to one protocol. Such a way is a second broker on the clients' gateway. It runs
	// without TLS, which favours it.
	only string
	// messagesOnly excludes the bulk workloads. With split mode, they would cross in packet mode.
	messagesOnly bool
	// metered is set if the way has the metered profile, which delays acknowledgements.
	metered bool
	// join connects the sites once the broker runs, and returns the processes that it started.
	join func(*lab.Lab, cell) []*lab.Process
}

var allWays = []way{
	{name: "plain", join: func(l *lab.Lab, _ cell) []*lab.Process { l.SetDirectRoutes(true); return nil }},
	{name: "wireguard-go", join: func(l *lab.Lab, _ cell) []*lab.Process { return l.StartWireGuard() }},
	{name: "openvpn", join: startOpenVPN},
	{name: "bridge", only: "mqtt", join: mosquittoBridge},
	{name: "leaf-node", only: "nats", join: leafNode},
	{name: "sheaf", join: sheafWith("", "")},
	{name: "split", messagesOnly: true, join: splitMode},
	{name: "metered", metered: true, join: sheafWith("", `profile = "metered"`)},
	{name: "init --metered", metered: true, join: enrolMetered},
}

// carries reports whether the way supports a workload.
func (r way) carries(w workload) bool {
	if r.messagesOnly && w.bulk {
		return false
	}
	return r.only == "" || r.only == w.protocol
}

// wayNamed returns one of allWays, and panics if there is none.
func wayNamed(name string) way {
	return allWays[slices.IndexFunc(allWays, func(r way) bool { return r.name == name })]
}

// nearBroker is where the clients find a second broker.
var nearBroker = netip.MustParseAddr("172.16.1.1")

// settleTrips is the number of round trips in which a new connection finishes its set-up,
// which is not counted.
const settleTrips = 60

// sheafWith connects the sites with sheaf and an extra configuration line. An empty program selects this
// build.
func sheafWith(program, line string) func(*lab.Lab, cell) []*lab.Process {
	return func(l *lab.Lab, c cell) []*lab.Process {
		return c.settle(l, l.Tunnel(lab.TunnelOptions{Program: program, Offload: true, Top: line + "\n" + c.config}))
	}
}

// settle waits until two gateways have finished their set-up, and returns their processes. It checks their counters
// when the test ends.
func (c cell) settle(l *lab.Lab, gateways []*lab.Gateway) []*lab.Process {
	time.Sleep(settleTrips * 2 * c.delay)
	l.T.Cleanup(func() {
		lab.LogGateways(l.T, gateways...)
		if !workloadNamed(c.Workload).bulk { // Bulk TCP speeds up until packets are dropped.
			lab.WantNothingLost(l.T, gateways...)
		}
	})
	return []*lab.Process{gateways[0].Process, gateways[1].Process}
}

// enrolMetered connects the sites with the README's commands: init --metered, invite and join.
func enrolMetered(l *lab.Lab, c cell) []*lab.Process {
	sheaf := lab.Sheaf(l.T)
	setUp := func(s *lab.Site, args ...string) *lab.Gateway {
		dir := filepath.Join(l.Dir, s.Router.Name)
		l.OrFatal(os.Mkdir(dir, 0o700))
		g := &lab.Gateway{Site: s, Config: filepath.Join(dir, "sheaf.toml"), Control: dir + ".sock"}
		s.Router.Run(sheaf, append(args, "-c", g.Config)...)
		text, err := os.ReadFile(g.Config)
		l.OrFatal(err)
		l.OrFatal(os.WriteFile(g.Config, fmt.Appendf(nil, "control = %q\n%s\n%s", g.Control, c.config, text), 0o600))
		return g
	}
	hub := setUp(l.Broker(), "init", "--metered", "--endpoint", l.Broker().WAN4.String(), "--subnet", l.Broker().Net4.String())
	hub.Start()
	hub.AwaitControlSocket()
	invitation := hub.Site.Router.Run(sheaf, "invite", "plant", "--subnet", l.Clients().Net4.String(), "--map", mappedSites, "-c", hub.Config)
	site := setUp(l.Clients(), "join", regexp.MustCompile(`sheaf1_\S+`).FindString(invitation))
	hub.Stop(syscall.SIGTERM) // The test connection of join would count as a broken epoch.
	l.StartAll(site, hub)
	site.AwaitSplit("split mode", func(s status.Split) bool { return s.Active })
	return c.settle(l, []*lab.Gateway{site, hub})
}

// mappedSites is the range in which the hub sees the subnet of an enrolled site.
const mappedSites = "10.128.0.0/9"

// splitMode connects the sites in split mode with default settings.
func splitMode(l *lab.Lab, c cell) []*lab.Process {
	c.config += "\nsplit = {}"
	return sheafWith("", "")(l, c)
}

// startOpenVPN connects the sites with user-space OpenVPN over UDP with AES-GCM. Compression is off, as its manual
// advises. The keepalive interval is 25 s, as for the other tunnels.
func startOpenVPN(l *lab.Lab, _ cell) (both []*lab.Process) {
	l.T.Helper()
	l.RequireProgram("openvpn", "openvpn")
	key := filepath.Join(l.Dir, "openvpn.key") // one for both ends
	certificate := l.Run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gateway", "-keyout", key)
	block, _ := pem.Decode([]byte(certificate))
	if block == nil {
		l.T.Fatalf("openssl: %s", certificate)
	}
	common := fmt.Sprintf("--dev tun --disable-dco --fast-io --data-ciphers AES-128-GCM --ping 25 --key %s --cert %s --peer-fingerprint %s",
		key, l.WriteLines("openvpn.pem", certificate), strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(block.Bytes)), " ", ":"))
	for i, side := range []string{"--tls-server --dh none", "--tls-client --remote " + l.Broker().WAN4.String()} {
		s, o := l.Sites[1-i], l.Sites[i]
		args := fmt.Sprintf("%s %s --ifconfig %s %s", common, side, s.Tunnel4, o.Tunnel4)
		p := lab.Launch(l.T, "openvpn on "+s.Router.Name, s.Router.Command("openvpn", strings.Fields(args)...))
		p.AwaitOutput("link remote")
		s.Router.IP(fmt.Sprintf("route add %s dev tun0", o.Net4))
		both = append(both, p)
	}
	for _, p := range both {
		p.AwaitOutput("Initialization Sequence Completed")
	}
	return both
}

// mosquittoBridge connects the sites with a mosquitto bridge. It forwards each topic only in the required
// direction, at the workload's QoS.
func mosquittoBridge(l *lab.Lab, c cell) []*lab.Process {
	l.T.Helper()
	l.SetDirectRoutes(true)
	w := workloadNamed(c.Workload)
	lines := []string{
		"listener 1883 " + nearBroker.String(), "allow_anonymous true", "user root", "max_queued_messages 0",
		"connection site", "address " + l.BrokerAddress().String(), "cleansession true", "notifications false",
		"keepalive_interval 600", // Its own pings are all that it sends for idle clients.
	}
	for _, f := range w.allFeeds() {
		direction := "out"
		if f.from == producer {
			direction = "in"
		}
		lines = append(lines, fmt.Sprintf("topic %s %s %d", f.topic, direction, w.qos))
	}
	config := l.WriteLines("bridge.conf", append(lines, "topic joined in 0")...)
	l.Broker().LAN.Run("mosquitto_pub", "-h", l.Broker().Host4.String(), "-t", "joined", "-m", "yes", "-r")
	p := lab.Launch(l.T, "bridge", l.Clients().Router.Command("sh", "-c", "ulimit -n $(ulimit -Hn); exec mosquitto -c "+config))
	p.AwaitOutput(" running")
	l.Clients().LAN.Run("mosquitto_sub", "-h", nearBroker.String(), "-t", "joined", "-C", "1", "-W", "30")
	return []*lab.Process{p}
}

// leafNode connects the sites with a NATS leaf node.
func leafNode(l *lab.Lab, _ cell) []*lab.Process {
	l.T.Helper()
	l.SetDirectRoutes(true)
	config := l.WriteLines("leaf.conf", fmt.Sprintf(`leafnodes { remotes = [{url: "nats://%s:7422"}] }`, l.Broker().Host4))
	p := lab.Launch(l.T, "leaf node", l.Clients().Router.Command("nats-server", "-a", nearBroker.String(), "-c", config))
	p.AwaitOutput("Server is ready")
	p.AwaitOutput("Leafnode connection created")
	return []*lab.Process{p}
}
