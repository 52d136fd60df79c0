//go:build linux

package bench

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sync/errgroup"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/testbed/netem"
	"sheaf/netstack/tun"
	"sheaf/tunnel"
)

// The role "fleet" runs thousands of site gateways in one process. Each has its own key, socket and
// WAN address, and MQTT devices that are sockets of the kernel. One TUN interface stands in for all
// their LANs, and its packets go to a gateway by their source address.

// A fleetLoad is what each site does.
type fleetLoad struct {
	// Metered selects what "sheaf init --metered" sets up: the metered profile and split mode.
	Metered   bool
	Devices   int
	Interval  time.Duration // Interval is how often a device publishes while the fleet is talking.
	Keepalive time.Duration // Keepalive is the devices' MQTT keepalive, or 0 for none.
	RTT       time.Duration // RTT delays the UDP packets that a site sends.
	TLS       tlsEnd
	IsCrowd   bool // IsCrowd means that the devices never publish, and that their broker runs on the hub's host.
	// PerProcess limits the sites in one process, if it is not 0.
	PerProcess int
	// TakesRequests makes the first device of each site subscribe to requests, and answer them.
	TakesRequests bool
}

// readings returns how many readings so many sites take in d.
func (l fleetLoad) readings(sites int, d time.Duration) int64 {
	return int64(time.Duration(sites*l.Devices) * d / l.Interval)
}

var (
	busySites    = fleetLoad{Devices: 5, Interval: 10 * time.Second}
	meteredSites = fleetLoad{Metered: true, Devices: 5, Interval: 10 * time.Second, Keepalive: time.Minute, RTT: 50 * time.Millisecond}
	sparseSites  = fleetLoad{Metered: true, Devices: 1, Interval: time.Minute, Keepalive: time.Minute, RTT: 50 * time.Millisecond}
)

var (
	fleetLANs     = netip.MustParsePrefix("10.128.0.0/9")
	fleetTUNs     = netip.MustParsePrefix("10.98.0.0/16")
	fleetWANs     = netip.MustParsePrefix("198.18.0.0/15") // RFC 2544 reserves this for benchmarks.
	unusedAddress = netip.MustParseAddr("10.97.0.1")
)

// fleetAddress returns the nth address of a prefix.
func fleetAddress(p netip.Prefix, n int) netip.Addr {
	a := p.Addr().As4()
	return netip.AddrFrom4([4]byte{a[0], a[1] + byte(n>>16), byte(n >> 8), byte(n)})
}

// siteLAN returns the subnet of site i. Each has 2^siteLANBits addresses.
func siteLAN(i int) netip.Prefix {
	return netip.PrefixFrom(fleetAddress(fleetLANs, i<<siteLANBits), 32-siteLANBits)
}

const siteLANBits = 6

func siteKeyPath(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("site-%d.key", i)) }

type fleetArgs struct {
	fleetLoad
	First          int    // First is the number of the first site in this process.
	Interface      string // Interface names its TUN interface.
	Dir            string // Dir holds the sites' keys.
	Hub, Broker    netip.AddrPort
	HubFingerprint string
	Certificate    []byte // Certificate is the broker's, if the devices use TLS.
	OneAddress     bool   // OneAddress puts all sites behind one NAT address.
	Managed        bool   // Managed makes the sites accept and store the hub's settings.
}

// A fleetOrder is a line of the role's input. The role answers it with a [fleetReport].
type fleetOrder struct {
	Sites   int // Sites is how many gateways must run.
	Talking bool
	Echo    bool // Echo makes each device send itself one large message, unless an earlier order has done so.
	// Stop stops the gateways, and then ends the role without a report.
	Stop bool
	// The role waits until every site has connected after Since and is ready, but at most for Wait.
	Since time.Time
	Wait  time.Duration
	// With AcknowledgedSince, a device is ready only if it has had a PUBACK after that time.
	AcknowledgedSince time.Time
	// Fault is the time from which the report counts outages, among the sites that were running by then.
	Fault time.Time
}

type fleetReport struct {
	// Up counts the sites whose connection began after the order's Since, and Last is the latest.
	Up   int
	Last time.Time
	// Ready counts the sites whose devices are all connected too, and LastDevice is when the last one did.
	Ready      int
	LastDevice time.Time
	// Acknowledged counts the readings that the broker has acknowledged, by topic.
	Acknowledged map[string]int64
	// Broken counts the devices' connections that failed, and Epochs those of all message lanes.
	Broken int64
	Epochs uint64
	// Split counts the connections in split mode.
	Split int
	// Echoed counts the devices that have received their large message.
	Echoed int
	// These count the sites that, after the order's Fault, have lost the hub, have done so more than once, have
	// connected over TLS, and have lost either the hub or a device's connection.
	Lost, LostAgain, FellBack, Disturbed int
}

// lastConnection returns when the last site or device connected.
func (r *fleetReport) lastConnection() time.Time {
	return slices.MaxFunc([]time.Time{r.Last, r.LastDevice}, time.Time.Compare)
}

// readings returns the sum of Acknowledged.
func (r *fleetReport) readings() (n int64) {
	for _, count := range r.Acknowledged {
		n += count
	}
	return n
}

// add adds the report of other sites.
func (r *fleetReport) add(other fleetReport) {
	r.Up, r.Ready, r.Broken, r.Epochs = r.Up+other.Up, r.Ready+other.Ready, r.Broken+other.Broken, r.Epochs+other.Epochs
	r.Split += other.Split
	r.Echoed += other.Echoed
	r.Lost += other.Lost
	r.LostAgain += other.LostAgain
	r.FellBack += other.FellBack
	r.Disturbed += other.Disturbed
	r.Last = slices.MaxFunc([]time.Time{r.Last, other.Last}, time.Time.Compare)
	r.LastDevice = slices.MaxFunc([]time.Time{r.LastDevice, other.LastDevice}, time.Time.Compare)
	if r.Acknowledged == nil {
		r.Acknowledged = make(map[string]int64)
	}
	maps.Copy(r.Acknowledged, other.Acknowledged)
}

func (r fleetReport) String() string {
	return fmt.Sprintf("%d sites up and %d ready after %d epochs, %d lost the hub; %d readings, %d broken connections",
		r.Up, r.Ready, r.Epochs, r.Lost, r.readings(), r.Broken)
}

type fleet struct {
	fleetArgs
	lans    *tun.Interface
	writeMu sync.Mutex // writeMu serialises writes to lans.
	sites   []*fleetSite
	byLAN   sync.Map // byLAN maps a site's prefix to the site.
	talking atomic.Bool
	broken  atomic.Int64
	uplink  *netem.Line   // uplink delays the UDP packets of all sites.
	tls     *tls.Config   // tls is nil if the devices do not use TLS.
	echo    chan struct{} // The first order with Echo closes it.
	logins  chan struct{} // logins has an element for each device of a crowd that is logging in for the first time.

	ctx      context.Context // ctx ends when the gateways must stop.
	gateways sync.WaitGroup
}

func runFleet(args fleetArgs) (struct{}, error) {
	// Several such processes share the machine with the hub. With more threads, each would spend
	// a third of its CPU time on waking them.
	runtime.GOMAXPROCS(1)
	if args.IsCrowd { // The sites' garbage must leave room for the hub.
		debug.SetGCPercent(40)
	}
	f := &fleet{fleetArgs: args, uplink: netem.NewLine(context.Background(), lab.RandomFor("uplink"), 1<<16)}
	f.echo, f.logins = make(chan struct{}), make(chan struct{}, maxCrowdLogins)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	f.ctx = ctx
	startEcho := sync.OnceFunc(func() { close(f.echo) })
	var err error
	if args.TLS != withoutTLS {
		if f.tls, err = deviceTLS(args.Broker.Addr(), args.Certificate); err != nil {
			return struct{}{}, err
		}
	}
	if f.lans, err = tun.Open(tun.Config{Name: args.Interface, Addresses: []netip.Prefix{netip.PrefixFrom(fleetAddress(fleetTUNs, 1+args.First), 32)}}); err != nil {
		return struct{}{}, err
	}
	go f.distribute()
	for orders := json.NewDecoder(os.Stdin); ; {
		lab.SignalReady()
		var o fleetOrder
		if orders.Decode(&o) != nil {
			return struct{}{}, nil
		}
		if o.Stop {
			stop()
			f.gateways.Wait()
			time.Sleep(2 * f.RTT) // The uplink still holds their last packets.
			return struct{}{}, nil
		}
		f.talking.Store(o.Talking)
		if o.Echo {
			startEcho()
		}
		if err := f.grow(o.Sites); err != nil {
			return struct{}{}, err
		}
		if err := json.NewEncoder(os.Stdout).Encode(f.await(o)); err != nil {
			return struct{}{}, err
		}
	}
}

// distribute passes the devices' packets to their gateways.
func (f *fleet) distribute() {
	bufs, sizes := make([][]byte, f.lans.BatchSize()), make([]int, f.lans.BatchSize())
	for i := range bufs {
		bufs[i] = make([]byte, 2*math.MaxUint16)
	}
	for n, err := 0, error(nil); err == nil; n, err = f.lans.Read(bufs, sizes) {
		for i, b := range bufs[:n] {
			lan, _ := netip.AddrFrom4([4]byte(b[12:16])).Prefix(32 - siteLANBits)
			if s, ok := f.byLAN.Load(lan); ok && b[0]>>4 == ipv4.Version {
				select {
				case s.(*fleetSite).packets <- bytes.Clone(b[:sizes[i]]):
				default:
				}
			}
		}
	}
}

// startInterval paces new sites like a hub paces them after its restart. They share its two cores, and
// would take an overloaded machine for a failing path.
const startInterval = 10 * time.Millisecond

// handshakeTime is ample CPU time for a device's TLS handshake in the device, both gateways and the broker.
const handshakeTime = 10 * time.Millisecond

// halfRateSites is the number of running sites that leave only half of the CPU time for new ones.
const halfRateSites = 4000

// grow starts gateways until there are n.
func (f *fleet) grow(n int) error {
	var starting errgroup.Group
	starting.SetLimit(20)
	for i := f.First + len(f.sites); i < f.First+n; i++ {
		s := &fleetSite{fleet: f, started: time.Now(), packets: make(chan []byte, 256), source: fleetAddress(fleetWANs, 1+i)}
		if f.OneAddress {
			s.source = fleetAddress(fleetWANs, 1)
		}
		for d := range f.Devices {
			s.devices = append(s.devices, &fleetDevice{fleet: f, address: fleetAddress(fleetLANs, i<<siteLANBits+1+d)})
		}
		s.devices[0].takesRequests = f.TakesRequests
		f.sites = append(f.sites, s)
		f.byLAN.Store(siteLAN(i), s)
		starting.Go(func() error { return s.start(i) })
		time.Sleep(startInterval + startInterval*time.Duration(f.First)/halfRateSites)
		if f.tls != nil && !f.IsCrowd {
			time.Sleep(time.Duration(f.Devices) * handshakeTime)
		}
	}
	return starting.Wait()
}

func (f *fleet) await(o fleetOrder) (r fleetReport) {
	deadline := time.Now().Add(o.Wait)
	for _, s := range f.sites {
		for time.Now().Before(deadline) && s.report(o).Ready == 0 {
			time.Sleep(200 * time.Millisecond)
		}
	}
	r.Acknowledged = make(map[string]int64)
	for _, s := range f.sites { // The counters are read first, because the reports take a while.
		for _, d := range s.devices {
			r.Acknowledged[d.topic()] = d.acknowledged.Load()
		}
	}
	for _, s := range f.sites {
		r.add(s.report(o))
	}
	r.Broken = f.broken.Load()
	return r
}

// A fleetSite is one gateway. It is also that gateway's [engine.Port] and [tunnel.Network].
type fleetSite struct {
	fleet   *fleet
	gateway *engine.Gateway
	source  netip.Addr
	packets chan []byte
	devices []*fleetDevice
	started time.Time
	outages outageLog
}

// start returns when the site is up or refused, or else after two seconds. The devices start
// when it is first up.
func (s *fleetSite) start(i int) error {
	const text = "key = %q\ncontrol = 'off'\nstate_file = 'off'\n[tun]\naddress = '10.99.0.1/24'\n" +
		"[[peer]]\nname = 'hub'\nfingerprint = %q\nendpoint = '%v'\nallowed = ['%v']\nreach = ['%v']\n"
	f := s.fleet
	routed := f.Broker.Addr()
	if f.tls != nil { // An adopted broker has no route.
		routed = unusedAddress
	}
	cfg, err := config.Parse(fmt.Appendf(nil, text, siteKeyPath(f.Dir, i), f.HubFingerprint, f.Hub, routed, siteLAN(i)))
	if err != nil {
		return err
	}
	if f.Metered { // The hub sends the same settings, but it takes minutes to reach a large fleet.
		cfg.Profile, cfg.Split = "metered", new(config.Split)
	}
	if f.Managed {
		cfg.SettingsFrom, cfg.StateFile = "hub", siteKeyPath(f.Dir, i)+".state"
	}
	if s.gateway, err = engine.NewOn(cfg, slog.New(&s.outages), s, s); err != nil {
		return err
	}
	f.gateways.Go(func() {
		defer s.gateway.Close()
		s.gateway.Run(f.ctx)
	})
	answered := make(chan struct{})
	go func() {
		s.awaitHub(func(hub status.Peer) bool { return hub.Up || hub.State == string(tunnel.StateRefused) })
		close(answered)
		for !s.outages.isUp() { // Polling the status of all refused sites would delay the others.
			time.Sleep(time.Second)
		}
		s.awaitHub(func(hub status.Peer) bool { return hub.Up })
		if f.tls != nil {
			s.awaitAdoption()
		}
		for _, d := range s.devices {
			d.endTurn = f.awaitTurn()
			go d.run()
		}
	}()
	select {
	case <-answered:
	case <-time.After(2 * time.Second):
	}
	return nil
}

// awaitHub polls the site's status until its hub meets a condition.
func (s *fleetSite) awaitHub(condition func(status.Peer) bool) {
	for pause := 20 * time.Millisecond; !condition(s.gateway.Status().Peers[0]); pause = min(2*pause, time.Second) {
		time.Sleep(pause)
	}
}

// report describes the site. It counts as up only if it has connected after the order's Since.
func (s *fleetSite) report(o fleetOrder) (r fleetReport) {
	hub := s.gateway.Status().Peers[0]
	if hub.Up && !hub.Since.Before(o.Since) {
		r.Up, r.Ready, r.Last, r.Epochs = 1, 1, hub.Since, hub.Lanes[0].Epochs
	}
	if hub.Split != nil {
		r.Split = hub.Split.Connections
	}
	deviceBroke := false
	for _, d := range s.devices {
		at := d.times()
		r.Echoed += oneIf(d.hasEcho.Load())
		deviceBroke = deviceBroke || at.broke.After(o.Fault)
		// A split connection does not outlive the hub's process. One that a full hub has left to packet mode
		// does, and a PUBACK through the new tunnel shows that.
		isStale := s.fleet.Metered && at.connected.Before(o.Since) && at.acknowledged.Before(hub.Since)
		switch {
		case at.connected.IsZero(), isStale, at.acknowledged.Before(o.AcknowledgedSince):
			r.Ready = 0
		case at.connected.After(r.LastDevice):
			r.LastDevice = at.connected
		}
	}
	if s.started.Before(o.Fault) {
		losses, fellBack := s.outages.after(o.Fault)
		r.Lost, r.LostAgain = oneIf(losses > 0), oneIf(losses > 1)
		r.FellBack, r.Disturbed = oneIf(fellBack), oneIf(losses > 0 || deviceBroke)
	}
	return r
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

func (s *fleetSite) Read(bufs [][]byte, sizes []int) (int, error) {
	select {
	case packet := <-s.packets:
		sizes[0] = copy(bufs[0], packet)
		return 1, nil
	case <-s.fleet.ctx.Done():
		return 0, os.ErrClosed
	}
}

func (s *fleetSite) Write(packets [][]byte) error {
	s.fleet.writeMu.Lock()
	defer s.fleet.writeMu.Unlock()
	return s.fleet.lans.Write(packets)
}

func (*fleetSite) BatchSize() int                               { return 1 }
func (*fleetSite) Close() error                                 { return nil }
func (*fleetSite) PathMTU(net.Addr) int                         { return 1500 }
func (s *fleetSite) Source(net.Addr) netip.Addr                 { return s.source }
func (*fleetSite) ListenTCP(string) (tunnel.TCPListener, error) { return nil, os.ErrInvalid }

func (s *fleetSite) ListenUDP(string, string) (tunnel.UDPConn, error) {
	c, err := net.ListenUDP("udp4", &net.UDPAddr{IP: s.source.AsSlice()})
	if err != nil {
		return nil, err
	}
	udp := fleetUDP{c, ipv4.NewPacketConn(c)}
	if s.fleet.RTT > 0 {
		return delayedUDP{udp, s.fleet.uplink, netem.Link{Delay: s.fleet.RTT}}, nil
	}
	return udp, nil
}

func (s *fleetSite) DialTCP(ctx context.Context, address string, _ int) (tunnel.TCPConn, error) {
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: s.source.AsSlice()}}).DialContext(ctx, "tcp4", address)
	if err != nil {
		return nil, err
	}
	return fleetTCP{c.(*net.TCPConn)}, nil
}

type fleetUDP struct {
	*net.UDPConn
	batch *ipv4.PacketConn
}

func (c fleetUDP) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	return c.batch.ReadBatch(ms, flags)
}

// A delayedUDP sends its packets late. A relay between the namespaces would take too much CPU time from the sites.
type delayedUDP struct {
	fleetUDP
	line *netem.Line
	link netem.Link
}

func (c delayedUDP) WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (n, oobn int, err error) {
	b, oob = bytes.Clone(b), bytes.Clone(oob)
	_, err = c.line.Send(c.link, len(b), func() { c.fleetUDP.WriteMsgUDP(b, oob, to) })
	return len(b), len(oob), err
}

// Close closes the socket after its last packet.
func (c delayedUDP) Close() error {
	_, err := c.line.Send(c.link, 0, func() { c.fleetUDP.Close() })
	return err
}

type fleetTCP struct{ *net.TCPConn }

func (fleetTCP) Info() (tunnel.TCPInfo, bool) { return tunnel.TCPInfo{}, false }
