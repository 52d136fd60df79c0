// Package userspace sets up a gateway that runs without a TUN interface or privileges. Connections
// end in a TCP/IP stack inside the process: [[forward]] accepts them from local clients, and
// [terminate] passes them to local servers.
package userspace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/host/localnet"
	"sheaf/internal/base/connmem"
	"sheaf/netstack"
	"sheaf/netstack/vsock"
)

// Stack is the gateway's TCP/IP stack, together with its vsock sockets.
type Stack struct {
	*netstack.Stack
	// Vsock is nil unless the configuration needs vsock.
	Vsock *vsock.Host

	cfg     *config.Config
	network localnet.Network
	prober  *localnet.Prober
	log     *slog.Logger
}

// GuestSource returns the IPv4 or IPv6 source address of the vsock guest at a port, if it has one.
type GuestSource func(port string, is4 bool) netip.Addr

// NewStack returns a stack that accepts no connections until Start is called. The network must be one for remote
// clients. The pool may be nil.
func NewStack(
	cfg *config.Config, network localnet.Network, pool *connmem.Pool, prober *localnet.Prober, log *slog.Logger,
) (*Stack, error) {
	stack, err := netstack.NewStack(netstack.StackConfig{
		Addresses: config.List(cfg.Address),
		Memory:    cfg.Memory.Connections,
		Pool:      pool,
	})
	if err != nil {
		return nil, err
	}
	s := &Stack{Stack: stack, cfg: cfg, network: network, prober: prober, log: log}
	if config.NeedsVsock(cfg) {
		s.Vsock = vsock.NewHost(log)
	}
	return s, nil
}

// Close resets all connections and closes all sockets.
func (s *Stack) Close() error {
	err := s.Stack.Close()
	if s.Vsock != nil {
		err = errors.Join(err, s.Vsock.Close())
	}
	return err
}

// Start applies the [terminate] and [[forward]] tables. The settings of [terminate] are added to
// base. The source may be nil.
func (s *Stack) Start(base netstack.TerminateConfig, source GuestSource) error {
	if t := s.cfg.Terminate; t != nil {
		if err := s.terminate(t, base); err != nil {
			return fmt.Errorf("[terminate]: %w", err)
		}
	}
	for _, f := range s.cfg.Forward {
		if err := s.forward(f, source); err != nil {
			return fmt.Errorf("[[forward]]: %w", err)
		}
	}
	return nil
}

func (s *Stack) terminate(t *config.Terminate, base netstack.TerminateConfig) error {
	overTCP, overVsock, err := config.TerminateTargets(t)
	if err != nil {
		return err
	}
	dialers := map[netip.AddrPort]func(context.Context) (net.Conn, error){}
	for from, to := range overVsock {
		dialers[from] = func(ctx context.Context) (net.Conn, error) { return s.Vsock.Dial(ctx, to) }
	}
	base.Prefixes = config.List(t.Prefixes)
	base.ProxyProtocol = t.Proxy
	base.Via = dialers
	base.Map = func(a netip.AddrPort) netip.AddrPort { return cmp.Or(overTCP[a], a) }
	base.Dial = s.dialServer
	_, err = s.Terminate(base)
	return err
}

// dialServer connects to a local server over "tcp" or "udp".
func (s *Stack) dialServer(ctx context.Context, protocol string, server netip.AddrPort) (net.Conn, error) {
	backend := localnet.Terminated(s.cfg, server.String())
	if protocol == "udp" {
		return s.network.To(backend).RelayUDP(ctx, server)
	}
	return s.network.To(backend).DialTCP(ctx, backend.Address)
}

func (s *Stack) forward(f config.Forward, source GuestSource) error {
	to, err := netip.ParseAddrPort(f.To)
	if err != nil {
		return fmt.Errorf("to = %q: expected ADDR:PORT", f.To)
	}
	from, isVsock, err := config.VsockFrom(&f)
	if err != nil {
		return err
	}
	cfg := netstack.ForwardConfig{
		From:          f.From,
		To:            to,
		ProxyProtocol: f.Proxy,
		Changed:       func(err error) { s.logServer(f, err) },
	}
	cfg.Discarded = func(client net.Addr, why error) {
		s.log.Warn("forward has discarded a client and anything that it sent",
			"from", f.From, "to", f.To, "client", client, "why", why)
	}
	if s.cfg.Split != nil || s.cfg.SettingsFrom != "" {
		cfg.Probe = func(ctx context.Context, source netip.Addr, server netip.AddrPort) error {
			return s.prober.Run(ctx, s.cfg, s.Connect, source, server)
		}
	}
	if address, isTCP := strings.CutPrefix(f.From, "tcp:"); isTCP && !s.network.IsHost() {
		cfg.Listen = func(context.Context) (net.Listener, error) { return s.network.ListenTCP(address) }
	}
	if isVsock {
		cfg.Listen = func(ctx context.Context) (net.Listener, error) { return s.Vsock.Listen(ctx, from) }
		cfg.SourceOf = func(remote net.Addr) netip.Addr {
			if a, ok := remote.(vsock.Addr); ok && source != nil {
				return source(a.Guest, to.Addr().Is4())
			}
			return netip.Addr{}
		}
	}
	_, err = s.Forward(context.Background(), cfg)
	return err
}

// Connect opens a connection through the stack and closes it at once.
func (s *Stack) Connect(ctx context.Context, source, server netip.AddrPort) error {
	c, err := s.Dial(ctx, source, server)
	if err == nil {
		c.Close()
	}
	return err
}

// logServer logs that the server of a forward became reachable, or why the forward does not listen.
func (s *Stack) logServer(f config.Forward, err error) {
	if errors.Is(err, netstack.ErrListen) {
		s.log.Error("forward cannot listen; its clients do not reach the server",
			"from", f.From, "to", f.To, "err", err)
		return
	}
	if err != nil {
		s.log.Warn("server is unreachable; connections are refused until it responds",
			"from", f.From, "to", f.To, "err", err)
		return
	}
	s.log.Info("server is reachable", "from", f.From, "to", f.To)
}
