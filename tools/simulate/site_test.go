//go:build linux

package simulate

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/engine"
	"sheaf/netstack"
)

// A site is hosts behind a gateway. That of site 0 calls, that of site 1 listens.
type site struct {
	w       *world
	number  int
	name    string
	hosts   *host
	uplink  *uplink
	ledger  *ledger  // of what its hosts send
	process *process // nil while no gateway runs
}

const gatewayPort = 4747

func gatewayAddr(site int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(1 + 128*site)}) }

func hostAddr(site int, v6 bool) netip.Addr {
	if v6 {
		return netip.AddrFrom16([16]byte{0: 0xfd, 1: byte(site), 15: 1})
	}
	return netip.AddrFrom4([4]byte{10, byte(site), 0, 1})
}

func newSite(w *world, number int) *site {
	s := &site{w: w, number: number, name: []string{"caller", "listener"}[number], ledger: newLedger()}
	s.hosts = newHost(s.toGateway, hostAddr(number, false), hostAddr(number, true))
	// gVisor takes a handshake that an outage held up for a round trip, and would then repair
	// a segment a minute. As Linux, hosts give up after 15 minutes.
	must(s.hosts.stack.SetTransportProtocolOption(tcp.ProtocolNumber, new(tcpip.TCPMaxRTOOption(10*sec))))
	must(s.hosts.stack.SetTransportProtocolOption(tcp.ProtocolNumber, new(tcpip.TCPMaxRetriesOption(90))))
	s.uplink = newUplink(s)
	return s
}

func (s *site) other() *site { return s.w.sites[1-s.number] }

// pid is what the scheduler knows the gateway by; 0 is all the rest.
func (s *site) pid() int { return 1 + s.number }

// config has the defaults wherever there are some.
func (s *site) config() *engine.Config {
	plan, other := s.w.plan, s.other()
	own := (s.number + int(plan.seed%2)) % 2 // either may have the smaller fingerprint
	c := &engine.Config{Key: s.w.keys[own].path, Control: "off", Carrier: plan.carriers, Profile: plan.profile}
	peer := engine.Peer{Name: other.name, Fingerprint: engine.Fingerprints{s.w.keys[1-own].fingerprint}}
	for _, v6 := range []bool{false, true} {
		peer.Allowed = append(peer.Allowed, engine.Prefix{Prefix: netip.PrefixFrom(hostAddr(other.number, v6), 16).Masked()})
	}
	if s.number == 0 || plan.bothCall {
		peer.Endpoint = netip.AddrPortFrom(gatewayAddr(other.number), gatewayPort).String()
	}
	if s.number == 1 || plan.bothCall {
		c.Listen = fmt.Sprint(":", gatewayPort)
	}
	c.Peers = []engine.Peer{peer}
	return c
}

// start starts a gateway.
func (s *site) start() {
	sched.enter(s.pid())
	defer sched.enter(0)
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{site: s, cancel: cancel, exited: make(chan struct{}), device: make(chan []byte, deviceQueue)}
	g, err := engine.NewOn(s.config(), slog.New(p), p, p)
	must(err)
	p.gateway, s.process = g, p
	go func() {
		defer close(p.exited)
		defer g.Close()
		if err := g.Run(ctx); ctx.Err() == nil || err != nil && !p.killed {
			s.w.find(blame, "%s has ended: %v", s.name, err)
		}
	}()
}

// stopTime is how long a gateway may take to stop.
const stopTime = 2 * time.Second

// stop ends the gateway, as SIGKILL does or as SIGTERM.
func (s *site) stop(kill bool) {
	p := s.process
	s.process = nil
	p.cancel()
	defer p.kill()
	if kill {
		return
	}
	select {
	case <-p.exited:
	case <-time.After(stopTime):
		s.w.find(leftover, "%s has not stopped within %v", s.name, stopTime)
	}
}

// status returns what the gateway says of its peer.
func (s *site) status() engine.PeerStatus {
	sched.enter(s.pid())
	defer sched.enter(0)
	return s.process.gateway.Status().Peers[0]
}

// toGateway takes a packet, and owns it, that a host sends.
func (s *site) toGateway(packet []byte) {
	s.w.trace(packet)
	if verbose > 1 {
		s.w.note("%s takes %s", s.name, describe(packet))
	}
	s.ledger.in(s.w.now(), packet)
	if p := s.process; p != nil && !p.closed && len(p.device) < deviceQueue {
		p.device <- packet
	}
}

// fromGateway takes a packet, borrowed for the call, that the gateway hands out.
func (s *site) fromGateway(packet []byte) {
	w := s.w
	w.trace(packet)
	if verbose > 1 {
		w.note("%s hands out %s", s.name, describe(packet))
	}
	w.measure()
	if src, _, ok := netstack.Quoted(packet); ok && src == hostAddr(s.number, src.Is6()) {
		w.refused++ // the gateway's own: it has no way for what the host sent
	} else if broken := s.other().ledger.out(packet); broken != "" {
		w.find(broken, "%s hands out %x", s.name, packet[:min(len(packet), 80)])
	}
	if !isProbe(packet) {
		s.hosts.receive(packet)
	}
}
