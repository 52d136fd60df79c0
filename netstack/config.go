package netstack

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// What is said to and by the userspace ends, in any build.

// StackConfig says what a stack is. The zero value is one that has no address
// and can only Terminate.
type StackConfig struct {
	Addresses []netip.Prefix // its own; it answers for the addresses, not for their subnets
	MTU       int            // bytes, 1280 to 65535; 0 is DefaultMTU
	Queue     int            // packets emitted but not yet read before writers wait; 0 is 512
	Buffer    int            // bytes that a connection holds in each direction at most; 0 is 1 MiB
	Memory    int64          // bytes that all connections hold together; 0 is DefaultMemory

	// TimeWait is how long the stack remembers a connection that it closed first. Zero selects a minute.
	TimeWait time.Duration
}

// StackStats counts since NewStack.
type StackStats struct {
	Stray    uint64      `json:"stray"`     // packets to Write that are not for this stack, or too many ICMP errors
	Dropped  uint64      `json:"dropped"`   // answers to stray packets for which Queue had no room, segments past a share, and what a closing stack held back
	Forward  EndStats    `json:"forward"`   // of the Forwarders
	Terminal EndStats    `json:"terminate"` // of the Terminators
	Memory   MemoryStats `json:"memory"`
}

// DefaultMemory is the memory of a stack's connections together where the configuration
// names none, in bytes.
const DefaultMemory = 512 << 20

// MemoryStats tells of the memory of a stack's connections, in bytes.
type MemoryStats struct {
	Limit int64 `json:"limit"`
	Held  int64 `json:"held"`  // with what is set aside for each, so that it can always move
	Share int64 `json:"share"` // up to which a direction of a connection takes more now
}

// EndStats counts connections, and flows of UDP, since the stack was made.
type EndStats struct {
	Active  int64  `json:"active"`  // open now
	Opened  uint64 `json:"opened"`  // connected on both sides
	Refused uint64 `json:"refused"` // the server refused, or the stack's own limit did
	Failed  uint64 `json:"failed"`  // no answer, no route, or the client gave up
}

// ForwardConfig says where to listen and what with to connect those who come.
type ForwardConfig struct {
	// From is where ordinary programs connect to: tcp:ADDRESS:PORT, with the
	// address in brackets if IPv6, or unix:PATH. A socket file that nobody listens
	// on is replaced.
	From string

	// Listen, if not nil, opens the listener in place of From, which then only names it in
	// errors. It is called to find out whether it can, and each time that To answers
	// again; the listener is closed each time that To does not, and is then to refuse who
	// comes and reset who waits to be accepted.
	Listen func(context.Context) (net.Listener, error)

	// To is whom they are connected with, through the stack and the tunnel.
	To netip.AddrPort

	// Source is what they connect from, an address of the stack; the stack's first
	// one of To's family if it is not valid.
	Source netip.Addr

	// SourceOf, if not nil, says what one connection connects from, by who made it: an
	// address of the stack of To's family, or Source if it is not valid. A connection
	// for which it is neither is reset.
	SourceOf func(remote net.Addr) netip.Addr

	// Dial opens the tunnel side of each connection, and of each probe of To. The default is
	// [Stack.Dial]. An error must wrap ECONNREFUSED if the server refused.
	Dial func(ctx context.Context, source, server netip.AddrPort) (Stream, error)

	// ProxyProtocol puts a PROXY protocol version 2 header before the bytes of each
	// connection: the client's address and port, and To. A client that did not come by TCP
	// is told as what it connects from, with port 0. The server must expect it.
	ProxyProtocol bool

	// DialTimeout is how long To may take to answer; 0 is 30 s.
	DialTimeout time.Duration

	// Connections is how many there are at most, 0 is 16384. Further ones wait in
	// the listener's backlog.
	Connections int

	// Changed, if not nil, is called with nil when To answers and the listener
	// opens, and with the reason when it closes because To does not. One call ends
	// before the next begins.
	Changed func(error)
}

// TerminateConfig says for which addresses a stack stands in, and how it reaches
// who really has them.
type TerminateConfig struct {
	// Prefixes are the addresses. They must not overlap those of another
	// Terminator of the stack.
	Prefixes []netip.Prefix

	// Map says where the server for an address is, if not there. The result is
	// given to Dial.
	Map func(netip.AddrPort) netip.AddrPort

	// Dial connects with a server; nil is an ordinary socket. The network is tcp
	// or udp. An error that wraps ECONNREFUSED refuses the client, any other is an
	// unreachable host. Half-closing needs a CloseWrite method.
	Dial func(ctx context.Context, network string, server netip.AddrPort) (net.Conn, error)

	// Via are the servers that no address of the host leads to, by what Map makes of
	// theirs: each is connected with by its function, whose errors are taken as those of
	// Dial. There is no UDP with them.
	Via map[netip.AddrPort]func(ctx context.Context) (net.Conn, error)

	// ProxyProtocol puts a PROXY protocol version 2 header, with the client's
	// address and the one that it wanted, before the bytes of each connection. The
	// server must expect it. Connections of TLS have their own header, or none.
	ProxyProtocol bool

	// TLS are the addresses inside Prefixes where the stack is itself the TLS server, in
	// front of a plain one. Map is not asked for them.
	TLS map[netip.AddrPort]*TLSFront

	// Upstreams are the addresses inside Prefixes whose TCP connections go to an [Upstream]. It takes
	// the place of Map, Dial, Via, ProxyProtocol and a TLSFront's To.
	Upstreams map[netip.AddrPort]*Upstream

	// Owner names the party that a client belongs to. No party can take more than 7/8 of the pending
	// clients, connections or UDP sessions that the others leave. If Owner is nil or returns "", only
	// Limits apply.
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

// Limits bound what a Terminator holds. The zero value of each is its default.
type Limits struct {
	Pending     int           // clients who wait for a server or the end of a handshake; 1024, three quarters of one address, further SYNs are dropped
	Connections int           // 16384, further clients are refused
	Sessions    int           // UDP, 128 KiB each; 1024, further datagrams are dropped
	DialTimeout time.Duration // how long a server may take to answer; 10 s
	Handshake   time.Duration // how long the handshake of TCP may take, and then that of TLS; 30 s
	Idle        time.Duration // until a UDP session without datagrams ends; 60 s
}
