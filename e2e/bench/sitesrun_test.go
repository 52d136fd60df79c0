//go:build linux

package bench

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/sites"
	"sheaf/pcap"
	"sheaf/tools/replay"
)

// A siteWay is a way to connect a site to its broker.
type siteWay int

const (
	sitePlain siteWay = iota
	siteBridge
	sitePacket
	siteSplit
	siteSplitWindows
	siteStored // siteStored is the bridge of docs/store-and-forward.md, through siteSplitWindows.
)

var siteWayNames = [...]string{"plain", "bridge", "packet", "split", "split-10s", "stored"}

const siteWindow = 10 * time.Second

// A siteRun measures one load over one way, in a lab of its own.
type siteRun struct {
	load             sites.Load
	condition        sites.Condition // Its outages and power cuts are left to the simulation.
	way              siteWay
	warmup, duration time.Duration

	lab      *lab.Lab
	pki      *lab.PKI
	gateways []*lab.Gateway
	capture  *lab.Capture
}

// prepare builds the lab, and starts all that runs beside the broker.
func (r *siteRun) prepare(t *testing.T) {
	l := lab.New(t, 2)
	r.lab, r.pki = l, l.NewPKI()
	l.PointToPoint(r.way < sitePacket)
	l.WAN.Sysctl("net.ipv6.conf.all.disable_ipv6=1") // Its router solicitations would be captured.
	l.Relay(lab.Link{Delay: sites.RTT / 2, Loss: r.condition.Loss, NoUDP: r.condition.BlocksUDP})
	if timeout := r.condition.NATTimeout; timeout > 0 {
		l.Clients().EnableNAT(timeout, timeout)
	}
	l.Broker().StartMosquitto(append(r.pki.MosquittoListener(l.TLSBrokerAddress()), "set_tcp_nodelay true")...)
	if r.way >= sitePacket {
		r.gateways = l.Configure(lab.TunnelOptions{Offload: true, Top: fmt.Sprintf("profile = %q", *sitesProfile), Tables: r.tables()})
		r.gateways[1].Start()
		r.gateways[1].AwaitControlSocket()
	}
	replayed := r.way == sitePlain && r.condition == sites.Condition{}
	if replayed || *sitesCaptures != "" && r.way >= siteSplit {
		r.capture = l.Clients().CaptureOn("wan0", 1600)
	}
}

// tables returns the gateways' [split] and [[tls]] tables.
func (r *siteRun) tables() map[*lab.Site]string {
	l := r.lab
	tables := map[*lab.Site]string{}
	site, hub := l.Clients(), l.Broker()
	if r.way >= siteSplit {
		tables[site], tables[hub] = "[split]\n", "[split]\n"
	}
	if r.way >= siteSplitWindows {
		tables[site] += fmt.Sprintf("window = %q\nconfirm_window = %[1]q\n", siteWindow)
	}
	if r.load.TLS && r.way != siteStored {
		server := fmt.Sprintf("[[tls]]\nserver = [%q]\n", l.TLSBrokerAddress())
		terminate := server + fmt.Sprintf("to = %q\ncertificate = %q\nprivate_key = %q\n", l.BrokerAddress(), r.pki.Path("server.pem"), r.pki.Path("server.key"))
		if r.way == sitePacket {
			tables[site], tables[hub] = server, terminate
		} else {
			tables[site] += terminate
		}
	}
	return tables
}

// start starts the site's gateway or bridge.
func (r *siteRun) start() {
	switch l := r.lab; r.way {
	case sitePlain:
	case siteBridge:
		r.startBridge("connection hub", "address "+l.TLSBrokerAddress().String(), "bridge_cafile "+r.pki.Path("ca.pem"), "notifications false",
			fmt.Sprint("keepalive_interval ", sites.BridgeKeepalive.Seconds()),
			fmt.Sprintf("topic site/# out %d", r.load.QoS), fmt.Sprintf("topic spBv1.0/# out %d", r.load.QoS), "topic cmd/# in 1")
	default:
		r.gateways[0].Start()
		l.WaitUp(r.gateways...)
		if r.way == siteStored {
			r.startBridge(userhost.ExampleBridge(l.T, l.BrokerAddress()))
		}
	}
}

// startBridge starts a broker at the site with the lines of a bridge, and waits until that has connected.
func (r *siteRun) startBridge(lines ...string) {
	l := r.lab
	l.Clients().StartMosquitto(slices.Concat(r.pki.MosquittoListener(netip.AddrPortFrom(l.Clients().Host4, 8883)), []string{"set_tcp_nodelay true"}, lines)...)
	lab.Eventually(l.T, lab.HangGuard, func() string {
		// The bridge forwards this once it has connected.
		_, _ = l.Broker().LAN.Try("mosquitto_pub", "-h", l.Broker().Host4.String(), "-t", "cmd/ready", "-m", "yes", "-r")
		out, err := l.Clients().LAN.Try("mosquitto_sub", "-h", l.Clients().Host4.String(), "-t", "cmd/ready", "-C", "1", "-W", "10")
		return lab.MissingUnless(err == nil, "the bridge has not connected: "+out)
	})
}

func (r *siteRun) newClients(t *testing.T) *siteClients {
	c := &siteClients{lab: r.lab, load: r.load, server: r.lab.BrokerAddress()}
	if r.load.TLS {
		c.server = r.lab.TLSBrokerAddress()
		cfg, err := (&lab.Credentials{Authority: r.pki.Path("ca.pem")}).Config("")
		r.lab.OrFatal(err)
		cfg.CurvePreferences = []tls.CurveID{tls.X25519} // Go's post-quantum key share would inflate the handshake.
		c.tls = func(string) *tls.Config { return cfg }
	}
	if r.way == siteBridge || r.way == siteStored {
		c.server = netip.AddrPortFrom(r.lab.Clients().Host4, c.server.Port())
	}
	for i := range r.load.Devices {
		c.sources = append(c.sources, siteSource(t, r.load, i))
	}
	return c
}

// count runs the load, and returns the bytes and the start of the counted period. It reports whether
// every message has arrived once.
func (r *siteRun) count(t *testing.T, clients *siteClients) (counted linkVolume, from time.Time, ok bool) {
	clients.train()
	from = time.Now().Add(r.warmup)
	to := from.Add(r.duration)
	var running sync.WaitGroup
	running.Go(func() { clients.run(r.warmup, to) })
	lab.SleepUntil(from)
	before := r.sent()
	lab.SleepUntil(to)
	counted = r.sent().sub(before)
	running.Wait()
	lab.Poll(to.Add(lab.HangGuard), 250*time.Millisecond, clients.tracker.Complete)
	time.Sleep(time.Second) // A duplicate would arrive now.
	if problems := clients.tracker.Problems(); len(problems) > 0 {
		t.Errorf("%d problems, beginning with %q", len(problems), problems[:min(5, len(problems))])
		return counted, from, false
	}
	return counted, from, true
}

// measure runs the load, and enters the result in the row.
func (r *siteRun) measure(t *testing.T, row *siteRow) {
	counted, from, ok := r.count(t, r.newClients(t))
	if !ok {
		return
	}
	to := from.Add(r.duration)
	row.live[r.way] = r.monthly(counted)
	if r.capture == nil {
		return
	}
	recorded := r.capture.Bytes()
	if *sitesCaptures != "" {
		name := filepath.Join(*sitesCaptures, r.load.Name+"-"+siteWayNames[r.way])
		r.lab.OrFatal(os.WriteFile(name+"-warmup.pcap", cutCapture(t, recorded, time.Time{}, from), 0o644))
		r.lab.OrFatal(os.WriteFile(name+"-whole.pcap", cutCapture(t, recorded, time.Time{}, to), 0o644))
		r.lab.OrFatal(os.WriteFile(name+"-counted.pcap", cutCapture(t, recorded, from, to), 0o644))
	}
	if r.way == sitePlain && !r.load.TLS { // Replay does not terminate TLS.
		warmup, whole := predictSplit(t, cutCapture(t, recorded, time.Time{}, from)), predictSplit(t, cutCapture(t, recorded, time.Time{}, to))
		alone := predictSplit(t, cutCapture(t, recorded, from, to))
		for i := range row.predicted {
			row.predicted[i], row.untrained[i] = r.monthly(whole[i].sub(warmup[i])), r.monthly(alone[i])
		}
	}
}

// A linkVolume is the traffic of both directions, in bytes or in MB a month.
type linkVolume struct {
	total float64
	// keepalives is the part that holds the NAT mapping open, or tests how long that lasts.
	keepalives float64
	// shown is what the site's gateway and the hub give as the traffic without sheaf.
	shown [2]float64
}

func (v linkVolume) sub(o linkVolume) linkVolume {
	return linkVolume{v.total - o.total, v.keepalives - o.keepalives, [2]float64{v.shown[0] - o.shown[0], v.shown[1] - o.shown[1]}}
}

// sent returns the bytes that have crossed the link.
func (r *siteRun) sent() linkVolume {
	v := linkVolume{total: float64(r.lab.SentBytes())}
	for i, g := range r.gateways {
		peer := g.MustStatus().Peers[0]
		v.keepalives += float64(peer.Sent.Link.Keepalives)
		v.shown[i] = float64(peer.Sent.Bytes + peer.Received.Bytes)
	}
	return v
}

// monthly converts the bytes of the counted period to MB in 30 days.
func (r *siteRun) monthly(v linkVolume) linkVolume {
	scale := sites.Monthly(1, r.duration)
	return linkVolume{v.total * scale, v.keepalives * scale, [2]float64{v.shown[0] * scale, v.shown[1] * scale}}
}

// cutCapture returns the part of a capture between two times.
func cutCapture(t *testing.T, capture []byte, from, to time.Time) []byte {
	in, err := pcap.NewReader(bytes.NewReader(capture))
	if err != nil {
		t.Fatal(err)
	}
	var part bytes.Buffer
	out, _ := pcap.NewWriter(&part) // Writing to a buffer does not fail.
	for {
		p, err := in.Next()
		if errors.Is(err, io.EOF) {
			return part.Bytes()
		} else if err != nil {
			t.Fatal(err)
		}
		if !p.Time.Before(from) && p.Time.Before(to) {
			_ = out.Write(p.Time, p.Data)
		}
	}
}

// predictSplit returns the link bytes that replay predicts for an empty [split] table, and for siteWindow.
func predictSplit(t *testing.T, capture []byte) (predicted [2]linkVolume) {
	cmd := exec.Command(lab.Sheaf(t), "replay", "--json", "--split", "--profile", *sitesProfile, "--rtt", sites.RTT.String(), "-")
	cmd.Stdin = bytes.NewReader(capture)
	var report struct{ Split []replay.SplitReport }
	text, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(text, &report)
	}
	long := slices.IndexFunc(report.Split, func(s replay.SplitReport) bool { return s.Window == siteWindow })
	if err != nil || long < 0 {
		t.Fatalf("replay did not predict split mode: %v: %s", err, text)
	}
	for i, s := range []replay.SplitReport{report.Split[0], report.Split[long]} {
		predicted[i] = linkVolume{total: float64(s.BytesWire), keepalives: float64(s.BytesKeepalives)}
	}
	return predicted
}
