package e2e

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A rival is one of the compared ways to connect the two sites, including sheaf itself.
type rival struct {
	name string
	// only restricts the rival to one protocol. Such a rival is a second broker on the clients' gateway. It runs
	// without TLS, which favours it.
	only string
	// messagesOnly excludes the bulk workloads. With split mode, they would cross in packet mode.
	messagesOnly bool
	// join connects the sites once the broker runs, and returns the processes that it started.
	join func(*lab, cell) []*process
}

var rivals = []rival{
	{name: "plain", join: func(l *lab, _ cell) []*process { l.plainRoutes(true); return nil }},
	{name: "wireguard-go", join: func(l *lab, _ cell) []*process { return l.wireguard() }},
	{name: "openvpn", join: (*lab).openvpn},
	{name: "bridge", only: "mqtt", join: (*lab).mosquittoBridge},
	{name: "leaf-node", only: "nats", join: (*lab).leafNode},
	{name: "sheaf", join: sheafWith("", "")},
	{name: "split", messagesOnly: true, join: (*lab).splitMode},
	{name: "metered", join: sheafWith("", `profile = "metered"`)},
}

// carries reports whether the rival supports a workload.
func (r rival) carries(w workload) bool {
	if r.messagesOnly && w.bulk {
		return false
	}
	return r.only == "" || r.only == w.protocol
}

// rivalNamed returns one of rivals, and panics if there is none.
func rivalNamed(name string) rival {
	return rivals[slices.IndexFunc(rivals, func(r rival) bool { return r.name == name })]
}

// nearBroker is where the clients find a second broker.
var nearBroker = netip.MustParseAddr("172.16.1.1")

// settleTrips is the number of round trips in which a new connection finishes its set-up,
// which is not counted.
const settleTrips = 60

// sheafWith connects the sites with sheaf and an extra configuration line. An empty program selects this
// build.
func sheafWith(program, line string) func(*lab, cell) []*process {
	return func(l *lab, c cell) []*process {
		gateways := l.tunnel(tunnelOptions{program: program, offload: true, top: line + "\n" + c.config})
		time.Sleep(settleTrips * 2 * c.delay)
		l.t.Cleanup(func() {
			reportGateways(l.t, gateways...)
			if !workloadNamed(c.Workload).bulk { // Bulk TCP speeds up until packets are dropped.
				wantNothingLost(l.t, gateways...)
			}
		})
		return []*process{gateways[0].process, gateways[1].process}
	}
}

// splitMode connects the sites in split mode with default settings.
func (l *lab) splitMode(c cell) []*process {
	c.config += "\nsplit = {}"
	return sheafWith("", "")(l, c)
}

// writeLines writes a file into the lab's folder and returns its path.
func (l *lab) writeLines(name string, lines ...string) string {
	l.t.Helper()
	path := filepath.Join(l.dir, name)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		l.t.Fatal(err)
	}
	return path
}

// waitSaid waits until the process has written a text.
func (p *process) waitSaid(text string) {
	p.t.Helper()
	eventually(p.t, hangGuard, func() string {
		return missingUnless(strings.Contains(p.log.String(), text), p.name+" has not said "+text)
	})
}

// openvpn connects the sites with user-space OpenVPN over UDP with AES-GCM. Compression is off, as its manual
// advises. The keepalive interval is 25 s, as for the other tunnels.
func (l *lab) openvpn(cell) (both []*process) {
	l.t.Helper()
	l.program("openvpn", "openvpn")
	key := filepath.Join(l.dir, "openvpn.key") // one for both ends
	certificate := l.command("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gateway", "-keyout", key)
	block, _ := pem.Decode([]byte(certificate))
	if block == nil {
		l.t.Fatalf("openssl: %s", certificate)
	}
	common := fmt.Sprintf("--dev tun --disable-dco --fast-io --data-ciphers AES-128-GCM --ping 25 --key %s --cert %s --peer-fingerprint %s",
		key, l.writeLines("openvpn.pem", certificate), strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(block.Bytes)), " ", ":"))
	for i, side := range []string{"--tls-server --dh none", "--tls-client --remote " + l.broker().wan4.String()} {
		s, o := l.sites[1-i], l.sites[i]
		args := fmt.Sprintf("%s %s --ifconfig %s %s", common, side, s.own4, o.own4)
		p := launch(l.t, "openvpn on "+s.gw.name, s.gw.command("openvpn", strings.Fields(args)...))
		p.waitSaid("link remote")
		s.gw.ip(fmt.Sprintf("route add %s dev tun0", o.net4))
		both = append(both, p)
	}
	for _, p := range both {
		p.waitSaid("Initialization Sequence Completed")
	}
	return both
}

// mosquittoBridge connects the sites with a mosquitto bridge. It forwards each topic only in the required
// direction, at the workload's QoS.
func (l *lab) mosquittoBridge(c cell) []*process {
	l.t.Helper()
	l.plainRoutes(true)
	w := workloadNamed(c.Workload)
	lines := []string{
		"listener 1883 " + nearBroker.String(), "allow_anonymous true", "user root", "max_queued_messages 0",
		"connection site", "address " + l.brokerAddress().String(), "cleansession true", "notifications false",
		"keepalive_interval 600", // Its own pings are all that it sends for idle clients.
	}
	for _, f := range w.allFeeds() {
		direction := "out"
		if f.from == producer {
			direction = "in"
		}
		lines = append(lines, fmt.Sprintf("topic %s %s %d", f.topic, direction, w.qos))
	}
	config := l.writeLines("bridge.conf", append(lines, "topic joined in 0")...)
	l.broker().lan.run("mosquitto_pub", "-h", l.broker().host4.String(), "-t", "joined", "-m", "yes", "-r")
	p := launch(l.t, "bridge", l.clients().gw.command("sh", "-c", "ulimit -n $(ulimit -Hn); exec mosquitto -c "+config))
	p.waitSaid(" running")
	l.clients().lan.run("mosquitto_sub", "-h", nearBroker.String(), "-t", "joined", "-C", "1", "-W", "30")
	return []*process{p}
}

// leafNode connects the sites with a NATS leaf node.
func (l *lab) leafNode(cell) []*process {
	l.t.Helper()
	l.plainRoutes(true)
	config := l.writeLines("leaf.conf", fmt.Sprintf(`leafnodes { remotes = [{url: "nats://%s:7422"}] }`, l.broker().host4))
	p := launch(l.t, "leaf node", l.clients().gw.command("nats-server", "-a", nearBroker.String(), "-c", config))
	p.waitSaid("Server is ready")
	p.waitSaid("Leafnode connection created")
	return []*process{p}
}
