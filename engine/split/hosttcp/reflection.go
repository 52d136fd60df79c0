package hosttcp

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/split/reflector"
	"sheaf/internal/base/system"
	"sheaf/tunnel"
)

// dialKeepalive is like that of a stack's connections. It is rare because it may cross the link.
var dialKeepalive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Minute, Interval: 75 * time.Second, Count: 9}

// An Interface is the TUN interface, on which the reflector needs addresses.
type Interface interface {
	AddNeighbour(netip.Addr) error
	AddLocalAddress(netip.Addr) error
}

// A Reflection opens a reflector for each IP version in use, once the terminator has been started and the TUN interface
// exists. It is safe for concurrent use, and its exported methods may be called on a nil Reflection.
type Reflection struct {
	reflector *reflector.Reflector
	log       *slog.Logger
	// neighbours does not follow a change of the gateway's key.
	neighbours [2]netip.Addr

	mu        sync.Mutex // mu guards the fields below.
	isStarted bool
	tun       Interface
	// addresses has those of the interface, and subnets the prefixes whose hosts use the tunnel.
	addresses, subnets []netip.Prefix
	// opened has the neighbour addresses that have been tried.
	opened []netip.Addr
}

// NewReflection returns a reflection that opens nothing yet. The function write passes packets to the TUN interface,
// and borrows them.
func NewReflection(own tunnel.Fingerprint, write func(packets [][]byte), log *slog.Logger) *Reflection {
	r := &Reflection{neighbours: neighbourAddresses(own), log: log}
	r.reflector = reflector.New(reflector.Config{
		Port: config.ReflectorPort, Log: log, HasDescriptors: system.HasDescriptors, Write: write,
		Listen: func(at netip.AddrPort) (net.Listener, error) {
			listener := net.ListenConfig{KeepAlive: -1}
			listener.SetMultipathTCP(false) // A client's further paths would not pass the gateway.
			return listener.Listen(context.Background(), "tcp", at.String())
		},
		Dial: func(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
			dialer := net.Dialer{
				LocalAddr:       net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0)),
				KeepAliveConfig: dialKeepalive,
			}
			return dialer.DialContext(ctx, "tcp", to.String())
		},
	})
	return r
}

// Reflector returns the reflector, to which the gateway must pass the packets for its neighbour addresses, or nil.
func (r *Reflection) Reflector() *reflector.Reflector {
	if r == nil {
		return nil
	}
	return r.reflector
}

// SetInterface supplies the TUN interface and its addresses.
func (r *Reflection) SetInterface(tun Interface, addresses []netip.Prefix) {
	r.change(func() {
		r.tun = tun
		r.addresses = addresses
	})
}

// Configure makes the reflector serve the IP versions of a configuration's subnets.
func (r *Reflection) Configure(cfg *config.Config) {
	r.change(func() { r.subnets = tunnelledSubnets(cfg) })
}

func (r *Reflection) start() {
	r.change(func() { r.isStarted = true })
}

// change runs edit under the lock, and then opens the reflector for each IP version that still needs that.
func (r *Reflection) change(edit func()) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	edit()
	if !r.isStarted || r.tun == nil {
		return
	}
	for _, e := range reflectorEndpoints(r.neighbours, r.addresses, r.subnets) {
		if slices.Contains(r.opened, e.Neighbour) {
			continue
		}
		r.opened = append(r.opened, e.Neighbour)
		if err := r.open(e); err != nil {
			r.log.Warn("cannot end the clients' connections, so they use packet mode", "err", err)
		}
	}
}

// open adds an endpoint's addresses to the interface, and opens it. The caller holds mu.
func (r *Reflection) open(e reflector.Endpoint) error {
	if err := r.tun.AddNeighbour(e.Neighbour); err != nil {
		return err
	}
	if !slices.ContainsFunc(r.addresses, func(p netip.Prefix) bool { return p.Addr() == e.Own }) {
		if err := r.tun.AddLocalAddress(e.Own); err != nil {
			return err
		}
	}
	return r.reflector.Open(e)
}

// tunnelledSubnets returns the peers' subnets, and the site's own whose connections to adopted servers use the tunnel.
func tunnelledSubnets(cfg *config.Config) []netip.Prefix {
	subnets := slices.Clone(cfg.AdoptedFrom)
	for i := range cfg.Peers {
		subnets = append(subnets, config.List(cfg.Peers[i].Allowed)...)
	}
	return subnets
}

// reflectorEndpoints returns an endpoint for each IP version of the interface's addresses and the subnets. If the
// interface has no address of a version, the listener gets the one after the neighbour's.
func reflectorEndpoints(neighbours [2]netip.Addr, addresses, subnets []netip.Prefix) (all []reflector.Endpoint) {
	for _, neighbour := range neighbours {
		hasVersion := func(p netip.Prefix) bool { return p.Addr().Is4() == neighbour.Is4() }
		if i := slices.IndexFunc(addresses, hasVersion); i >= 0 {
			all = append(all, reflector.Endpoint{Own: addresses[i].Addr(), Neighbour: neighbour})
		} else if slices.ContainsFunc(subnets, hasVersion) {
			all = append(all, reflector.Endpoint{Own: neighbour.Next(), Neighbour: neighbour})
		}
	}
	return all
}

// neighbourAddresses returns an IPv4 and an IPv6 address that no host has. They depend on the key, so that several
// gateways can share a host.
func neighbourAddresses(own tunnel.Fingerprint) [2]netip.Addr {
	// The third byte avoids the reserved ends of the link-local range (RFC 3927), and the clouds' metadata services.
	v4 := [4]byte{169, 254, 16 + own[0]%128, 1 + own[1]%254}
	v6 := [16]byte{0: 0xfd, 15: 1}
	copy(v6[1:6], own[:]) // This is the global ID of a unique local address (RFC 4193).
	return [2]netip.Addr{netip.AddrFrom4(v4), netip.AddrFrom16(v6)}
}
