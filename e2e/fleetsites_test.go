package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
	"golang.org/x/net/ipv4"
	"golang.org/x/sync/errgroup"

	"sheaf/engine"
	"sheaf/internal/testbed/mqttclient"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// The role "fleet" runs thousands of site gateways in one process. Each has its own key, socket and
// WAN address, and MQTT devices that are sockets of the kernel. One TUN interface stands in for all
// their LANs, and its packets go to a gateway by their source address.

const (
	devicesPerSite = 5
	// readingInterval is how often a device publishes while the fleet is talking.
	readingInterval = 10 * time.Second
)

var (
	fleetLANs = netip.MustParsePrefix("10.128.0.0/9")
	fleetWANs = netip.MustParsePrefix("198.18.0.0/15") // RFC 2544 reserves this for benchmarks.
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

const siteLANBits = 4

func siteKeyPath(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("site-%d.key", i)) }

type fleetArgs struct {
	Dir            string // Dir holds the sites' keys.
	Hub, Broker    netip.AddrPort
	HubFingerprint string
	OneAddress     bool // OneAddress puts all sites behind one NAT address.
	Managed        bool // Managed makes the sites accept and store the hub's settings.
}

// A fleetOrder is a line of the role's input. The role answers it with a [fleetReport].
type fleetOrder struct {
	Sites   int // Sites is how many gateways must run.
	Talking bool
	// The role waits until every site has connected after Since, but at most for Wait.
	Since time.Time
	Wait  time.Duration
}

type fleetReport struct {
	// Up counts the sites whose connection began after the order's Since, and Last is the latest.
	Up   int
	Last time.Time
	// Acknowledged counts the readings that the broker has acknowledged.
	Acknowledged int64
	// Broken counts the devices' connections that failed, and Epochs those of all message lanes.
	Broken int64
	Epochs uint64
}

type fleet struct {
	fleetArgs
	lans                 *netstack.TUN
	writeMu              sync.Mutex // writeMu serialises writes to lans.
	sites                []*fleetSite
	byLAN                sync.Map // byLAN maps a site's prefix to the site.
	talking              atomic.Bool
	acknowledged, broken atomic.Int64
}

func runFleet(args fleetArgs) (struct{}, error) {
	f := &fleet{fleetArgs: args}
	var err error
	if f.lans, err = netstack.OpenTUN(netstack.TUNConfig{Name: "lans", Addresses: []netip.Prefix{netip.MustParsePrefix("10.98.0.1/32")}}); err != nil {
		return struct{}{}, err
	}
	if err := f.lans.AddRoute(netip.PrefixFrom(args.Broker.Addr(), 32)); err != nil {
		return struct{}{}, err
	}
	go f.distribute()
	for orders := json.NewDecoder(os.Stdin); ; {
		sayReady()
		var o fleetOrder
		if orders.Decode(&o) != nil {
			return struct{}{}, nil
		}
		f.talking.Store(o.Talking)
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

// grow starts gateways until there are n. Each starts its devices when it is first up.
func (f *fleet) grow(n int) error {
	var starting errgroup.Group
	starting.SetLimit(20)
	for i := len(f.sites); i < n; i++ {
		s := &fleetSite{fleet: f, packets: make(chan []byte, 256), source: fleetAddress(fleetWANs, 1+i)}
		if f.OneAddress {
			s.source = fleetAddress(fleetWANs, 1)
		}
		f.sites = append(f.sites, s)
		f.byLAN.Store(siteLAN(i), s)
		starting.Go(func() error { return s.start(i) })
	}
	return starting.Wait()
}

func (f *fleet) await(o fleetOrder) (r fleetReport) {
	waiting := slices.Clone(f.sites)
	for deadline := time.Now().Add(o.Wait); ; time.Sleep(500 * time.Millisecond) {
		waiting = slices.DeleteFunc(waiting, func(s *fleetSite) bool {
			hub := s.gateway.Status().Peers[0]
			if !hub.Up || hub.Since.Before(o.Since) {
				return false
			}
			r.Up, r.Epochs = r.Up+1, r.Epochs+hub.Lanes[0].Epochs
			if hub.Since.After(r.Last) {
				r.Last = hub.Since
			}
			return true
		})
		if len(waiting) == 0 || time.Now().After(deadline) {
			r.Acknowledged, r.Broken = f.acknowledged.Load(), f.broken.Load()
			return r
		}
	}
}

// runDevice keeps an MQTT connection, on which it publishes at QoS 1 while the fleet is talking.
func (f *fleet) runDevice(address netip.Addr) {
	defer f.broken.Add(1)
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: address.AsSlice()}, KeepAlive: -1}
	c, err := dialer.Dial("tcp4", f.Broker.String())
	if err != nil {
		return
	}
	go func() {
		_, err := c.Write(mqttclient.ConnectPacket(address.String(), true, 0))
		time.Sleep(rand.N(readingInterval))
		for n, tick := uint16(1), time.Tick(readingInterval); err == nil; <-tick {
			if f.talking.Load() {
				payload := fmt.Appendf(nil, `{"at":%d,"celsius":%.1f,"humidity":%d,"sequence":%d}`, time.Now().UnixMilli(), 20+rand.Float64(), 40+rand.N(5), n)
				_, err = c.Write(mqttclient.PublishPacket(n, "telemetry/"+address.String(), payload))
				n++
			}
		}
	}()
	for p, err := packets.ReadPacket(c); err == nil; p, err = packets.ReadPacket(c) {
		if _, ok := p.(*packets.PubackPacket); ok {
			f.acknowledged.Add(1)
		}
	}
}

// A fleetSite is one gateway. It is also that gateway's [engine.Port] and [tunnel.Network].
type fleetSite struct {
	fleet   *fleet
	gateway *engine.Gateway
	source  netip.Addr
	packets chan []byte
}

// start returns when the site is up, or after two seconds if the hub does not let it in yet.
func (s *fleetSite) start(i int) error {
	const text = "key = %q\ncontrol = 'off'\nstate_file = 'off'\n[tun]\naddress = '10.99.0.1/24'\n" +
		"[[peer]]\nname = 'hub'\nfingerprint = %q\nendpoint = '%v'\nallowed = ['%v']\nreach = ['%v']\n"
	f := s.fleet
	cfg, err := engine.ParseConfig(fmt.Appendf(nil, text, siteKeyPath(f.Dir, i), f.HubFingerprint, f.Hub, f.Broker.Addr(), siteLAN(i)))
	if err != nil {
		return err
	}
	if f.Managed {
		cfg.SettingsFrom, cfg.StateFile = "hub", siteKeyPath(f.Dir, i)+".state"
	}
	if s.gateway, err = engine.NewOn(cfg, slog.New(slog.DiscardHandler), s, s); err != nil {
		return err
	}
	go s.gateway.Run(context.Background())
	for range 40 {
		time.Sleep(50 * time.Millisecond)
		if s.gateway.Status().Peers[0].Up {
			for d := range devicesPerSite {
				go f.runDevice(fleetAddress(fleetLANs, i<<siteLANBits+1+d))
			}
			break
		}
	}
	return nil
}

func (s *fleetSite) Read(bufs [][]byte, sizes []int) (int, error) {
	sizes[0] = copy(bufs[0], <-s.packets)
	return 1, nil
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
	return fleetUDP{c, ipv4.NewPacketConn(c)}, nil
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

type fleetTCP struct{ *net.TCPConn }

func (fleetTCP) Info() (tunnel.TCPInfo, bool) { return tunnel.TCPInfo{}, false }
