package steer

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/host/hostconns"
	"sheaf/engine/observe"
	"sheaf/engine/split/conntrack"
)

// A Link describes the tunnel to the hub in use.
type Link struct {
	pathrace.Link
	// Remote is the hub's outer address, or zero without a connection.
	Remote netip.AddrPort
	// Since is when the connection to the hub last changed its state.
	Since time.Time
	// Attempts has the recent results of the clients' attempts to connect.
	Attempts []observe.Attempt
}

// A Hub is whichever of the site's hubs is in use.
type Hub interface {
	Link() Link
	// State returns only the part of the link that the races need. Each race calls it at
	// every event, so it must be cheap.
	State() pathrace.Link
	// Ping returns once the hub has answered, or has failed to.
	Ping(context.Context) error
	// Forget is called once the last connection to a server has left the tunnel.
	Forget(server netip.AddrPort)
}

// Rules are the host's policy rules.
type Rules interface {
	// Steer makes the host route the connections from the sources to a server into the gateway. Without sources,
	// it removes the server's rules. With allOwn, the rules also select the host's own packets, whatever their source.
	Steer(server netip.AddrPort, sources []netip.Prefix, allOwn bool) error
}

// Exemptions are the policy rules that let single connections to a steered server take the host's own routes.
type Exemptions interface {
	// Spare replaces the exempt clients of a server, which need not be steered yet. They end together with the server's
	// other rules. The client 0.0.0.0:0 stands for the host's new IPv4 sockets.
	Spare(server netip.AddrPort, clients []netip.AddrPort) error
}

// An OverrideFinder returns the steered clients of a server whose packets another program's policy rule takes.
type OverrideFinder interface {
	Overridden(server netip.AddrPort) ([]netip.Prefix, error)
}

// A ConnTable lists the connections in the host's connection tracking and socket tables.
type ConnTable interface {
	List(yield func(hostconns.Conn))
	// Origin returns a connection's client before the host's NAT, or the zero value if the host does not say.
	Origin(translated, server netip.AddrPort) netip.AddrPort
	// Untranslate ends the NAT of a connection, and Untrack makes the host forget it.
	Untranslate(hostconns.Conn) error
	Untrack(hostconns.Conn) error
}

// A DirectPath lets the gateway reset a client's own direct connection at its server.
type DirectPath interface {
	// Reset sends a reset along the connection's old route. The server expects next, and the client acked.
	Reset(c hostconns.Conn, next, acked uint32) error
	// MayBeUnlisted reports whether the kernel may not list a client's direct connections, because it tracks none or
	// does not see the replies. They then have no NAT.
	MayBeUnlisted(client netip.Addr, server netip.AddrPort) bool
}

// A ForwardWatcher shows whether the host has tried to forward packets. Package hostconns describes its methods.
type ForwardWatcher interface {
	LastForwarded(from netip.Prefix, server netip.AddrPort) (int64, error)
	Unwatch(from netip.Prefix, server netip.AddrPort)
}

// Config connects a Site to its gateway.
type Config struct {
	Clock func() time.Duration
	Log   *slog.Logger
	IsOwn func(netip.Addr) bool

	Hub Hub
	// Rules is nil if the host cannot steer, which leaves only the Guests.
	Rules  Rules
	Guests Guests
	// Conns, Direct, Forwards, Overrides, Exemptions and Kept may be nil. Exemptions needs Conns and Direct.
	Conns      ConnTable
	Direct     DirectPath
	Forwards   ForwardWatcher
	Overrides  OverrideFinder
	Exemptions Exemptions
	Kept       KeptRules
	// Blocker and Memory may be nil. TrustsUplink lets unencrypted bytes take the direct path to a private address.
	Blocker      Blocker
	Memory       Memory
	TrustsUplink bool
	// Paths is nil if the gateway cannot end connections.
	Paths *Paths
	// Orphaned lists the servers that an earlier run was steering when it was killed.
	Orphaned []netip.AddrPort

	// IsFirewallUnread reports whether the gateway cannot read the host's firewall.
	// Probe blocks while the gateway is stuck. ToHost is like ToClient, but also works while the gateway is stuck.
	// These three may be nil only if Forwards is nil.
	IsFirewallUnread func() bool
	Probe            func()
	ToHost           func(packet []byte)
	// ToClient delivers a packet to the host, and borrows it.
	ToClient func(packet []byte)
	// Reset resets a connection at both its ends. It passes the client's reset to [Site.Route].
	Reset func(conntrack.Conn)
	// OnProblem is called when the result of [Site.Problem], [Site.Direct] or [Site.IsChanging] has changed.
	// It must not block.
	OnProblem func()
}
