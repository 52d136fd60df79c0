package adopted

import (
	"context"
	"log/slog"
	"net/netip"

	"sheaf/engine/adoption/packetleg"
	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/adoption/steer"
	"sheaf/engine/config"
	"sheaf/engine/fleet/refusal"
	"sheaf/engine/host/forwarding"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/split"
	"sheaf/engine/split/conntrack"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/split/reflector"
	"sheaf/engine/status"
	"sheaf/engine/tlsterm"
	"sheaf/internal/base/connmem"
	"sheaf/netstack"
	"sheaf/netstack/tun"
)

// A SteeringConfig has the parts of the gateway that exist before its ports.
type SteeringConfig struct {
	// Start is the configuration at start-up.
	Start  *config.Config
	Clock  peers.Clock
	Router *routes.Router
	Peers  *peers.Set
	// Hubs is kept up to date by the steering.
	Hubs     *Hubs
	Hosts    *hosttcp.Terminator
	Streams  *split.Proxy
	Pool     *connmem.Pool
	Firewall *forwarding.Firewall
	// OnProblem is called when the steering's problems or paths have changed. It must not block.
	OnProblem func()
	Log       *slog.Logger
}

// Ports has the gateway's open ports, and the ways into its packet path.
type Ports struct {
	// Main is the gateway's main port. It may be able to steer, as a TUN interface is, and may be a [DirectPort].
	Main any
	// TUN is nil unless it is the main port.
	TUN *tun.Interface
	// HasGuests is set if the gateway has VM ports, and GuestsOnly if their router is the main port.
	HasGuests, GuestsOnly bool

	// Write passes a packet to the hosts, and Send passes one of the site's own to the hub in use. Both borrow it.
	Write, Send func(packet []byte)
	// Reset resets a host's connection at both its ends.
	Reset func(conntrack.Conn)
	// Probe blocks while the packet path is stuck.
	Probe func()
}

// Steering connects a site's adopted servers to its hubs and its host.
type Steering struct {
	// Site is nil until the steering is open.
	*steer.Site
	// Packets opens the connections through the tunnel in packet mode. In the slim build it does so through Dialing,
	// which is otherwise nil.
	Packets *packetleg.Dialer
	Dialing *reflector.Side

	cfg    SteeringConfig
	ports  Ports
	guests steer.Guests
	// keyless has the servers whose TLS the hub can sign for.
	keyless tlsterm.KeylessServers
	// memory gets its guard from SetGuard. A gateway without fallback routes has none.
	memory struct{ *refusal.Guard }
}

// NewSteering returns a steering that is not open yet.
func NewSteering(cfg SteeringConfig) *Steering {
	s := &Steering{
		Packets: packetleg.New(stackConfig(cfg.Start, cfg.Pool)),
		Dialing: cfg.Hosts.NewDialingSide(),
		cfg:     cfg,
		keyless: tlsterm.KeylessServers{Reserve: cfg.Hosts.ReserveTLS, Log: cfg.Log},
	}
	if s.Dialing != nil {
		s.Packets = packetleg.InKernel(s.Dialing)
	}
	return s
}

// Open finds out how the ports can steer, and which rules an earlier run has left. It needs the open ports, and must be
// called before those rules are removed.
func (s *Steering) Open(ports Ports) {
	s.ports = ports
	start := s.cfg.Start
	cfg := steer.Config{
		Clock:     s.cfg.Clock.Now,
		Log:       s.cfg.Log,
		IsOwn:     s.cfg.Router.IsOwn,
		Hub:       s.cfg.Hubs,
		Reset:     ports.Reset,
		Memory:    &s.memory,
		OnProblem: s.cfg.OnProblem,
		ToClient:  ports.Write,
	}

	// Without a TUN interface, only a port that the program has supplied can have a direct path.
	cfg.TrustsUplink = start.TUN == nil || start.TUN.Plain()

	if port, ok := ports.Main.(steeringPort); ok {
		cfg.Rules = port
	}
	if ports.HasGuests {
		s.guests = config.GuestNetworks(start.VM)
		cfg.Guests = s.guests
	}

	port, hasDirectPath := ports.Main.(DirectPort)
	if (hasDirectPath || ports.HasGuests) && s.cfg.Hosts.TakesPackets() {
		cfg.Paths = &steer.Paths{
			Terminator: s.cfg.Hosts, Streams: s.cfg.Streams,
			Tunnel: Tunnel{Hubs: s.cfg.Hubs, Keyless: &s.keyless, Packets: s.Packets},
			Direct: Direct{Port: port, TUN: ports.TUN, Hosts: s.cfg.Hosts},
			IsConfined: func(client netip.Addr) bool {
				return !hasDirectPath || (s.guests.Has(client) && !start.VM.Host)
			},
		}
		if ports.TUN != nil {
			cfg.Paths.Inspector = s
		}
	}

	if tun := ports.TUN; tun != nil {
		cfg.Blocker = tun
		cfg.Conns = steer.Kernel{}
		cfg.Direct = steer.HostPath{TUN: tun}
		cfg.Forwards = steer.Kernel{}
		cfg.Overrides = tun
		cfg.Exemptions = tun
		cfg.Kept = tun
		cfg.IsFirewallUnread = s.cfg.Firewall.IsUnread
		cfg.Probe = ports.Probe
		// The interface fails only when it is closed.
		cfg.ToHost = func(packet []byte) { _ = tun.Write([][]byte{packet}) }
		cfg.Orphaned, _ = tun.Unsteered() // Removing those rules reports the same error.
	}

	s.Site = steer.New(cfg)
}

// SetGuard names the record of the private servers that the next boot must block. It must be called before Adopt.
func (s *Steering) SetGuard(g *refusal.Guard) { s.memory.Guard = g }

// Run steers the adopted servers until ctx ends, and then gives them back.
func (s *Steering) Run(ctx context.Context) {
	s.Site.Run(ctx)
	_ = s.Packets.Close() // The gateway's own call reports the error.
}

// ResumeRelay takes over a device's connection to an adopted server. The function is nil if the site's
// configuration no longer permits that connection.
func (s *Steering) ResumeRelay(ctx context.Context, r *netstack.Resumed) (relay func()) {
	saved := r.Saved
	host, _ := r.Client.Base.(hosttcp.Stream)
	splice := s.Resume(ctx, saved.To, pathrace.Resumed{
		Saved: saved.Race, Client: saved.From, Host: host,
		Stream: r.Client.Stream.(pathrace.Stream), Leg: Resume(r.Server),
	})
	signed := s.keyless.Find(saved.To)
	if splice == nil || signed == nil || saved.Client.TLS == nil {
		return splice
	}
	return func() {
		defer signed.Resumed()()
		splice()
	}
}

// HubFor returns the hub through which new connections reach a server, or nil. The steering may be nil.
func (s *Steering) HubFor(server netip.AddrPort) *peers.Peer {
	if s == nil || !s.Carries(server) {
		return nil
	}
	return s.cfg.Hubs.InUse()
}

// TLSServers returns the status of the servers whose TLS the site terminates.
func (s *Steering) TLSServers() []status.TLSServer { return s.keyless.Status() }

// Paths says which devices are on the direct path, and why the firewall cannot be read.
func (s *Steering) Paths(cfg *config.Config) (p status.Paths) {
	p.Direct, p.DirectWhy = s.Direct()
	if len(cfg.Adopted) > 0 {
		p.FirewallFault = s.cfg.Firewall.Fault()
	}
	return p
}

// ReturnDirect returns the devices on the direct path to the tunnel, and counts them. It reports false if the site has
// no adopted server.
func (s *Steering) ReturnDirect() (devices int, ok bool) {
	if len(s.Status()) == 0 {
		return 0, false
	}
	devices, _ = s.Direct()
	s.Reconnect()
	return devices, true
}
