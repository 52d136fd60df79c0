//go:build linux

package bench

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/config/configedit"
	"sheaf/tunnel"
)

// A fleetHub is a gateway process with many peers, in front of the lab's broker.
type fleetHub struct {
	*lab.Gateway
	lab *lab.Lab
	// tables means that the build has no peer directory, and needs [[peer]] tables.
	tables bool
	// managed means that the sites accept the hub's settings.
	managed  bool
	peers    int
	load     fleetLoad
	args     fleetArgs
	sites    []*lab.RoleProcess // Each of these processes runs up to sitesPerProcess sites.
	consumer *fleetConsumer

	memoryLimit int
	cpuPercent  int              // cpuPercent is the part of the time for which limitCPU lets the hub run, or 0 for no limit.
	throttle    *lab.RoleProcess // throttle enforces that limit.
}

// hubHangGuard replaces lab.HangGuard for a hub that may have thousands of peers.
const hubHangGuard = 10 * lab.HangGuard

// sitesPerProcess keeps the sockets of the sites and their devices within a limit of 20,000 open files. With TLS,
// one thread cannot serve as many.
func (l fleetLoad) sitesPerProcess() int {
	if l.TLS != withoutTLS {
		return 125
	}
	return cmp.Or(l.PerProcess, 2000)
}

// newFleetHub configures a hub for the given number of peers, of which the first withKeys can
// connect. A program other than "" is the path of an earlier release.
func newFleetHub(t *testing.T, program string, memoryLimit, peers, withKeys int) *fleetHub {
	l := lab.New(t, 2)
	s, dir := l.Broker(), filepath.Join(l.Dir, "peers")
	h := &fleetHub{lab: l, load: busySites, memoryLimit: memoryLimit, tables: program != "", Gateway: &lab.Gateway{
		Site: s, Program: program, Config: filepath.Join(l.Dir, "hub.toml"), Control: filepath.Join(l.Dir, "hub.sock"),
		Fingerprint: saveKey(l, filepath.Join(l.Dir, "key")).String(),
	}}
	text := "key = 'key'\nlisten = ':4747'\n"
	if !h.tables {
		text += "peers_dir = 'peers'\nmetrics_detail = 'summary'\n"
	}
	h.writeConfig(text + fmt.Sprintf("[tun]\naddress = '%v/24'\n", s.Tunnel4))
	l.OrFatal(os.Mkdir(dir, 0o755))
	for i := range peers {
		key := absentKey(i)
		if i < withKeys {
			key = saveKey(l, siteKeyPath(l.Dir, i))
		}
		h.writePeer(key)
	}
	return h
}

// writeConfig writes the hub's configuration, with its memory limit and the servers that the tests read.
func (h *fleetHub) writeConfig(text string) {
	text, err := configedit.Unset(text, "control") // Init writes this key if the host has another gateway.
	h.lab.OrFatal(err)
	const format = "control = %q\nmetrics = '127.0.0.1:9474'\nhttp = ':9477'\nhttp_token_file = %q\n%s[memory]\nprocess = %d\n"
	tokenFile := h.Config + ".token"
	h.lab.OrFatal(os.WriteFile(tokenFile, []byte(fleetPageToken), 0o600))
	h.lab.OrFatal(os.WriteFile(h.Config, fmt.Appendf(nil, format, h.Control, tokenFile, text, h.memoryLimit), 0o600))
}

const fleetPageToken = "0123456789abcdef"

// setLoad sets what the sites do. For metered sites, "sheaf init" configures the hub, with any further flags.
// It must be called before the hub starts.
func (h *fleetHub) setLoad(load fleetLoad, initFlags ...string) *fleetHub {
	h.load = load
	if load.Metered {
		h.managed = true
		h.lab.OrFatal(os.Remove(h.Config))
		args := []string{"init", "--metered", "--endpoint", h.Site.WAN4.String(), "-c", h.Config}
		if load.TLS == withoutTLS { // An adopted broker needs no route.
			args = append(args, fmt.Sprintf("--broker=%v:1883", h.Site.Host4))
		}
		h.Site.Router.Run(lab.Sheaf(h.lab.T), append(args, initFlags...)...)
		text, err := os.ReadFile(h.Config)
		h.lab.OrFatal(err)
		h.writeConfig(string(text))
	}
	return h
}

// absentKey returns the fingerprint of a site that never connects.
func absentKey(i int) tunnel.Fingerprint {
	return tunnel.Fingerprint{1, byte(i >> 16), byte(i >> 8), byte(i)}
}

func saveKey(l *lab.Lab, path string) tunnel.Fingerprint {
	key, err := tunnel.GenerateKey()
	l.OrFatal(err, key.Save(path))
	return key.Fingerprint()
}

// writePeer adds the next site to the hub's files.
func (h *fleetHub) writePeer(key tunnel.Fingerprint) {
	name := fmt.Sprint("site-", h.peers)
	path, text := filepath.Join(h.lab.Dir, "peers", name+".toml"), fmt.Sprintf("fingerprint = %q\nallowed = ['%v']\n", key, siteLAN(h.peers))
	h.peers++
	if h.tables {
		path, text = h.Config, fmt.Sprintf("[[peer]]\nname = %q\n%s", name, text)
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	h.lab.OrFatal(err)
	_, err = f.WriteString(text)
	h.lab.OrFatal(err, f.Close())
}

func (h *fleetHub) startAndWait() {
	h.Start()
	h.AwaitOutputCount("sheaf is up", 1, hubHangGuard)
}

// command runs a sheaf command against the hub.
func (h *fleetHub) command(args ...string) (string, error) {
	return h.Site.Router.Try(cmp.Or(h.Program, lab.Sheaf(h.T)), append(args, "--control", h.Control)...)
}

// addPeer adds a site to the running hub, and returns when it is in effect.
func (h *fleetHub) addPeer() {
	key := absentKey(h.peers)
	if h.tables {
		h.writePeer(key)
		h.lab.OrFatal(h.Cmd.Process.Signal(syscall.SIGHUP))
		h.AwaitOutputCount("reloaded", 1, hubHangGuard)
		return
	}
	out, err := h.command("peer", "add", fmt.Sprint("site-", h.peers), "-c", h.Config, "--fingerprint", key.String(), "--allowed", siteLAN(h.peers).String())
	h.peers++
	if err != nil {
		h.T.Fatalf("adding a peer to the hub: %v: %s", err, out)
	}
}

// get requests a path from one of the hub's HTTP ports, without compression.
func (h *fleetHub) get(portAndPath string) string {
	transport := &http.Transport{DialContext: h.Site.Router.Dial(netip.MustParseAddr("127.0.0.1")), DisableCompression: true, DisableKeepAlives: true}
	request, err := http.NewRequest(http.MethodGet, "http://127.0.0.1"+portAndPath, nil)
	h.lab.OrFatal(err)
	request.Header.Set("Authorization", "Bearer "+fleetPageToken)
	resp, err := (&http.Client{Transport: transport, Timeout: lab.HangGuard}).Do(request)
	h.lab.OrFatal(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	h.lab.OrFatal(err)
	if resp.StatusCode != http.StatusOK {
		h.T.Fatalf("GET %s: the status is %s, want 200", portAndPath, resp.Status)
	}
	return string(body)
}

// heap returns the bytes on the hub's Go heap, including garbage that has not been collected yet.
func (h *fleetHub) heap() float64 {
	m := regexp.MustCompile(`(?m)^go_memstats_heap_alloc_bytes (\S+)`).FindStringSubmatch(h.get(":9474/metrics"))
	n, err := strconv.ParseFloat(m[1], 64)
	h.lab.OrFatal(err)
	return n
}

// startFleet starts the broker, and its consumer. The sites start when they are ordered to.
func (h *fleetHub) startFleet(oneAddress bool) {
	l := h.lab
	l.Clients().Router.IP(fmt.Sprintf("route add local %v dev lo", fleetLANs), fmt.Sprintf("route add local %v dev lo", fleetWANs))
	h.Site.Router.IP(fmt.Sprintf("route add %v via %v", fleetWANs, l.Clients().WAN4))
	h.args = fleetArgs{
		fleetLoad: h.load, Dir: l.Dir, Hub: netip.AddrPortFrom(h.Site.WAN4, 4747),
		HubFingerprint: h.Fingerprint, OneAddress: oneAddress, Managed: h.managed,
	}
	if h.load.TLS == withoutTLS {
		h.args.Broker = h.Site.StartMosquitto()
	} else {
		h.adoptBroker()
	}
	if !h.load.IsCrowd {
		h.consumer = newFleetConsumer(h.Site, netip.AddrPortFrom(h.Site.Host4, 1883))
	}
}

// order passes an order to the sites and waits for their report.
func (h *fleetHub) order(o fleetOrder) (r fleetReport) {
	sitesPerProcess := h.load.sitesPerProcess()
	for len(h.sites)*sitesPerProcess < o.Sites {
		h.args.First, h.args.Interface = len(h.sites)*sitesPerProcess, fmt.Sprint("lans", len(h.sites))
		h.sites = append(h.sites, h.lab.Clients().Router.StartRole("fleet", h.args))
	}
	for i, process := range h.sites {
		part := o
		part.Sites = min(o.Sites-i*sitesPerProcess, sitesPerProcess)
		h.lab.OrFatal(json.NewEncoder(process.Stdin).Encode(part))
	}
	for _, process := range h.sites {
		var part fleetReport
		process.WaitReady()
		h.lab.OrFatal(json.Unmarshal(process.Result, &part))
		r.add(part)
	}
	return r
}

// connect runs n sites, and waits until all their devices are connected. One process starts sites at a time.
func (h *fleetHub) connect(n int, talking bool) (r fleetReport) {
	for sites := 0; sites < n; {
		sites = min(sites+h.load.sitesPerProcess(), n)
		r = h.order(fleetOrder{Sites: sites, Talking: talking, Wait: lab.HangGuard})
		if r.Ready < sites {
			h.T.Fatalf("of %d sites: %v", sites, r)
		}
	}
	if want := n * h.load.Devices; h.load.Metered && r.Split < want {
		h.T.Errorf("only %d of %d connections use split mode", r.Split, want)
	}
	return r
}

// measureCPU returns the hub's use of a core in percent, and its CPU time per acknowledged reading.
func (h *fleetHub) measureCPU(talking bool, warmUp, length time.Duration) (percent float64, perMessage time.Duration) {
	percents, perMessage := h.measureCPUOf([]*lab.Gateway{h.Gateway}, talking, warmUp, length)
	return percents[0], perMessage
}

// measureCPUOf is like measureCPU for gateways that share the fleet. It returns a percentage for each.
func (h *fleetHub) measureCPUOf(gateways []*lab.Gateway, talking bool, warmUp, length time.Duration) (percents []float64, perMessage time.Duration) {
	h.order(fleetOrder{Talking: talking})
	time.Sleep(warmUp)
	first := h.order(fleetOrder{Talking: talking})
	var before []time.Duration
	for _, g := range gateways {
		before = append(before, g.CPUTime())
	}
	time.Sleep(length)
	var cpu time.Duration
	for i, g := range gateways {
		used := g.CPUTime() - before[i]
		percents = append(percents, 100*used.Seconds()/length.Seconds())
		cpu += used
	}
	last := h.order(fleetOrder{Talking: talking})
	readings, sent := last.readings()-first.readings(), h.load.readings(first.Up, length)
	if talking && readings < sent*9/10 {
		h.T.Errorf("the broker acknowledged %d of about %d readings", readings, sent)
	}
	return percents, cpu / time.Duration(max(readings, 1))
}

// wantNoneLost checks that the consumer gets every reading that the broker has acknowledged.
func (h *fleetHub) wantNoneLost(r fleetReport) {
	lab.Eventually(h.T, lab.HangGuard, func() string {
		n := h.consumer.missing(r.Acknowledged)
		return lab.MissingUnless(n == 0, fmt.Sprintf("%d acknowledged readings are lost", n))
	})
}

// wanBytes returns the IP bytes that the hub has sent and received on the WAN.
func (h *fleetHub) wanBytes() float64 {
	sent, received := h.Site.WANCounters()
	return float64(sent.Bytes + received.Bytes)
}

// A hub with room for 52 light sites refuses further ones without disturbing the others, and all of
// those come back after a crash.
func TestFleet(t *testing.T) {
	lab.Parallel(t)
	const room, limit = 52, 24 << 20
	h := newFleetHub(t, "", limit, 2*room, 2*room)
	h.startAndWait()
	h.startFleet(true)
	before := h.order(fleetOrder{Sites: room, Talking: true, Wait: lab.HangGuard})
	h.Stop(syscall.SIGKILL)
	restarted := time.Now()
	h.startAndWait()
	back := h.order(fleetOrder{Talking: true, Since: restarted, Wait: lab.HangGuard})
	h.order(fleetOrder{Sites: 2 * room, Talking: true})
	h.AwaitOutputCount("the memory limit is reached", 1, hubHangGuard)
	full := h.order(fleetOrder{Talking: true})
	if before.Up != room || back.Up != room || full.Up != room || full.Epochs != back.Epochs || full.Broken > 0 {
		t.Errorf("at first %+v\nafter the crash %+v\nwith too many sites %+v", before, back, full)
	}
}

// In split mode, every device has an address of its own at the hub. They all come back after a crash,
// and no acknowledged reading is lost.
func TestSplitFleet(t *testing.T) {
	lab.Parallel(t)
	const sites = 20
	h := newFleetHub(t, "", manifestMemory, sites, sites).setLoad(fleetLoad{Metered: true, Keepalive: time.Minute, Devices: 10, Interval: time.Second})
	h.startAndWait()
	h.startFleet(false)
	before := h.connect(sites, true)
	crashed := time.Now()
	h.Stop(syscall.SIGKILL)
	restarted := time.Now()
	h.startAndWait()
	back := h.order(fleetOrder{Talking: true, Since: restarted, Fault: crashed, Wait: lab.HangGuard})
	if before.Broken > 0 || back.Lost != sites || back.Ready != sites || back.Broken != int64(sites*h.load.Devices) {
		t.Errorf("at first %v\nafter the crash %v", before, back)
	}
	h.wantNoneLost(back)
}

// The benchmark expects no second losses and no fallbacks, and takes both from the sites' log messages.
// This test causes them, to show that they are counted.
func TestFleetCountsOutages(t *testing.T) {
	lab.Parallel(t)
	const sites = 3
	h := newFleetHub(t, "", manifestMemory, sites, sites).setLoad(fleetLoad{Devices: 1, Interval: time.Second})
	h.startAndWait()
	h.startFleet(false)
	h.connect(sites, true)

	crashed := time.Now()
	h.Stop(syscall.SIGKILL)
	h.startAndWait()
	r := h.order(fleetOrder{Talking: true, Since: crashed, Fault: crashed, Wait: lab.HangGuard})
	if r.Lost != sites || r.LostAgain != 0 || r.FellBack != 0 {
		t.Errorf("after a crash, each site must have one loss and no fallback: %#v", r)
	}

	blocked := time.Now()
	h.Site.Router.Run("nft", "table inet block { chain in { type filter hook input priority 0; udp dport 4747 drop; }; }")
	r = h.order(fleetOrder{Talking: true, Since: blocked, Fault: crashed, Wait: lab.HangGuard})
	if r.LostAgain != sites || r.FellBack != sites || r.Disturbed != sites {
		t.Errorf("without UDP, each site must have a second loss and a fallback: %#v", r)
	}
}
