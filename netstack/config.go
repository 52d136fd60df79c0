package netstack

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"sheaf/internal/base/connmem"
	"sheaf/netstack/stats"
)

// This file holds the settings and counters of a Stack. The slim build has them too.

// StackConfig describes a [Stack]. The zero value gives a stack without addresses of its own.
type StackConfig struct {
	Addresses []netip.Prefix // The stack answers for these addresses, but not for their subnets.
	MTU       int            // MTU is 1280 to 65535 bytes. The default is DefaultMTU.
	Queue     int            // Writers wait once this many packets are unread. The default is 512.
	Buffer    int            // Buffer limits each direction of a connection, in bytes. The default is 1 MiB.
	Memory    int64          // Memory limits all connections together, in bytes. The default is DefaultMemory.

	// TimeWait is how long the stack remembers a connection that it closed first. Zero selects a minute.
	TimeWait time.Duration

	// Pool is memory that the stack shares with the rest of a gateway. With a pool, Memory has no default.
	//
	// Only sheaf itself needs this.
	Pool *connmem.Pool
}

// StackStats holds the counters of a [Stack]. See [stats.Stack].
type StackStats = stats.Stack

// DefaultMemory is the default for StackConfig.Memory, in bytes.
const DefaultMemory = 512 << 20

// MemoryStats describes the memory of a stack's connections, in bytes. See [stats.Memory].
type MemoryStats = stats.Memory

// EndStats counts TCP connections and UDP sessions. See [stats.End].
type EndStats = stats.End

// ErrListen is wrapped by the error of a [Forwarder] that cannot listen although its server has answered.
var ErrListen = errors.New("cannot listen")

// ForwardConfig describes a [Forwarder].
type ForwardConfig struct {
	// From is where local programs connect: tcp:ADDRESS:PORT, with brackets around an IPv6 address, or unix:PATH.
	// A stale socket file is replaced.
	From string

	// Listen optionally opens the listener. From then serves only as its name in errors. Listen is called once as
	// a check, and again whenever To becomes reachable. The listener is closed whenever To is unreachable, and
	// must then refuse new connections and reset those in its backlog.
	Listen func(context.Context) (net.Listener, error)

	// To is the server at the other end of the tunnel.
	To netip.AddrPort

	// Source is the address of the stack from which connections to the server are made. The default is the stack's
	// first address of the same family as To.
	Source netip.Addr

	// SourceOf optionally chooses the source address for each client. An invalid result selects Source. If the
	// result is not an address of the stack in the family of To, the client is reset.
	SourceOf func(remote net.Addr) netip.Addr

	// Probe optionally tests To in place of an ordinary connection, for when that may succeed before the server has
	// answered. It also runs when a connection breaks before the server has sent anything.
	Probe func(ctx context.Context, source netip.Addr, server netip.AddrPort) error

	// ProxyProtocol starts each connection with a PROXY protocol version 2 header, which holds the client's
	// address and To. A client that did not connect by TCP appears as its source address in the stack, with port
	// 0. The server must expect the header.
	ProxyProtocol bool

	// DialTimeout is how long To may take to answer. By default, To counts as unreachable after 30 s, and a client
	// that was already accepted waits up to 3 minutes for it to return.
	DialTimeout time.Duration

	// Connections limits the open connections. Further clients wait in the listener's backlog. The default is
	// 16384.
	Connections int

	// Changed is called with nil when To becomes reachable and the listener opens, and with the reason when the
	// listener closes again. If the listener cannot open, the error wraps [ErrListen]. Calls do not overlap. It may
	// be nil.
	Changed func(error)

	// Discarded is called with the reason when an accepted client is reset because it has not been connected to To.
	// Whatever the client has sent is then lost. Calls may overlap. It may be nil.
	Discarded func(client net.Addr, why error)
}

// TerminateConfig describes the addresses that a [Terminator] answers for, and how it reaches their servers.
type TerminateConfig struct {
	// Prefixes are the addresses that clients connect to. They must not overlap those of another Terminator of the
	// stack.
	Prefixes []netip.Prefix

	// Map optionally translates the address that a client asked for into the address for Dial.
	Map func(netip.AddrPort) netip.AddrPort

	// Dial connects to a server over "tcp" or "udp". The default opens a socket of the host. If the error wraps
	// ECONNREFUSED, the client is refused. Any other error is reported as an unreachable host. Half-close works
	// only if the connection has a CloseWrite method.
	Dial func(ctx context.Context, network string, server netip.AddrPort) (net.Conn, error)

	// Via replaces Dial for servers that have no IP address, such as those on vsock. Its keys are results of Map,
	// and its errors are treated like those of Dial. These servers get no UDP.
	Via map[netip.AddrPort]func(ctx context.Context) (net.Conn, error)

	// ProxyProtocol starts each connection with a PROXY protocol version 2 header, which holds the client's
	// address and the address that it asked for. The server must expect the header. A TLSFront has its own setting
	// instead.
	ProxyProtocol bool

	// TLS lists the addresses within Prefixes at which the gateway terminates TLS. Map does not apply to them.
	TLS map[netip.AddrPort]*TLSFront

	// Upstreams lists the addresses within Prefixes whose TCP connections go to an [Upstream]. Map, Dial, Via,
	// ProxyProtocol and a TLSFront's To do not apply to them.
	Upstreams map[netip.AddrPort]*Upstream

	// Owner names the party that a client belongs to. No party can take more than 7/8 of the pending
	// clients or connections that the others leave, and a party with fewer UDP sessions than the average
	// has none evicted. If Owner is nil or returns "", only Limits apply.
	Owner func(client netip.Addr) string

	Limits Limits
}

// ListenConfig describes the connections that [Stack.Listen] accepts.
type ListenConfig struct {
	// Prefixes are the server addresses. They must not overlap those of a Terminator or another listener.
	Prefixes []netip.Prefix

	// Serve is called in a new goroutine for each client's SYN, and must answer the request.
	Serve func(Request)

	// Owner is like TerminateConfig.Owner.
	Owner func(client netip.Addr) string

	// Of the Limits, only Pending and Handshake apply.
	Limits Limits
}

// Limits bounds the resources of a [Terminator]. A zero field selects its default.
type Limits struct {
	// Pending limits the clients that wait for their server or for a handshake. One address may have three
	// quarters of them. Further SYNs are dropped. The default is 1024.
	Pending int
	// Connections limits the open TCP connections. Further clients are refused. By default, only the stack's memory
	// limits them.
	Connections int
	// Sessions limits the UDP sessions. The default is 8192. They also get at most a quarter of the process's file
	// descriptors, and half of the memory that TCP leaves. At a limit, the longest-idle session is evicted.
	Sessions int
	// DialTimeout is how long a server may take to answer. The default is 10 s.
	DialTimeout time.Duration
	// Handshake limits the client's TCP handshake, and separately its TLS handshake. The default is 30 s.
	Handshake time.Duration
	// Idle is how long a UDP session lasts without datagrams. The default is 5 minutes.
	Idle time.Duration
}
