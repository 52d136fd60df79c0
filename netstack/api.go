package netstack

import (
	"net/netip"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/packet"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/internal/tlsproxy"
	"sheaf/netstack/internal/tun"
	"sheaf/parsers/ip"
)

// This file and api_linux.go export the parts of the internal packages that users need.

type (
	// A TUN is a layer 3 network interface. It is safe for concurrent use.
	TUN = tun.Interface
	// TUNConfig describes the interface that [OpenTUN] creates.
	TUNConfig = tun.Config
	// TUNStats holds the counters of a [TUN].
	TUNStats = tun.Stats
	// A Fault is a difference between a [TUN] and its configuration.
	Fault = tun.Fault
	// A Detour describes packets that a policy rule keeps away from the tunnel.
	//
	// Deprecated: Only sheaf itself needs this.
	Detour = tun.Detour
	// A Repair reports what a [TUN] has restored.
	Repair = tun.Repair
	// An OverlapError reports a conflict with one of the host's routes.
	OverlapError = tun.OverlapError
	// An Exemption describes packets that must not enter a [TUN].
	Exemption = tun.Exemption
	// A TUNPlan describes routes for [CheckTUN].
	TUNPlan = tun.Plan
	// A Host reports this machine's addresses and routes.
	Host = tun.Host
	// HostNetworks is a snapshot from a [Host].
	HostNetworks = tun.HostNetworks
	// Unreachable is the reason given in an ICMP destination unreachable message.
	Unreachable = packet.Unreachable
)

// TLSFrontStats holds the counters of a [TLSFront]. Its fields are:
//
//	Active  int64  // open connections
//	Opened  uint64 // completed handshakes
//	Resumed uint64 // those that resumed a session
//	Failed  uint64 // failed handshakes
type TLSFrontStats = tlsproxy.ServerStats

type (
	// A Stream is the tunnel side of a relayed connection. Its methods are TryRead, WaitRead, Send,
	// CloseWrite, Reset and Close.
	Stream = relay.Stream
	// A Request is a client's attempt to connect. Its methods are Addrs, Accept and Refuse.
	Request = relay.Request
	// A TLSFront terminates TLS for an unencrypted backend. It may serve several addresses.
	TLSFront = tlsproxy.Server
	// TLSFrontConfig describes a [TLSFront] and its backend.
	TLSFrontConfig = tlsproxy.ServerConfig
	// An Upstream is a server, given by name, to which a Terminator relays the connections for an address.
	Upstream = tlsproxy.Upstream
	// An UpstreamClient describes the client on whose behalf an [Upstream] is contacted.
	UpstreamClient = tlsproxy.UpstreamClient
	// An Interception describes how a stack relays one connection to the server that its client asked for.
	//
	// Deprecated: Only sheaf itself needs this.
	Interception = tlsproxy.Interception
)

// ErrFull means that a stack has no memory for another connection.
var ErrFull = budget.ErrFull

// ErrNoAnswer makes a [Request]'s Refuse send nothing, so that the client repeats its SYN.
var ErrNoAnswer = relay.ErrNoAnswer

// ErrWouldBlock is returned by a [Stream]'s TryRead when no bytes have arrived.
var ErrWouldBlock = relay.ErrWouldBlock

// These errors are passed to an [Upstream]'s Report function.
var (
	ErrUpstreamExpectsTLS = tlsproxy.ErrUpstreamExpectsTLS
	ErrUpstreamClosed     = tlsproxy.ErrUpstreamClosed
	ErrUpstreamLimit      = tlsproxy.ErrUpstreamLimit
)

// ErrHandshakeAbandoned is passed to TLSFrontConfig.Failed if a client hangs up after the server has answered it.
var ErrHandshakeAbandoned = tlsproxy.ErrHandshakeAbandoned

// NewTLSFront returns a TLS server for TerminateConfig.TLS.
func NewTLSFront(cfg TLSFrontConfig) *TLSFront { return tlsproxy.NewServer(cfg) }

// These are the reasons that [AppendUnreachable] can give.
const (
	NoRoute    = packet.NoRoute
	NoHost     = packet.NoHost
	NoPort     = packet.NoPort
	Prohibited = packet.Prohibited
)

// Errors from this package wrap one of these if the cause is known.
var (
	ErrPermission = tun.ErrPermission
	ErrNoTUN      = tun.ErrNoTUN
	ErrInUse      = tun.ErrInUse
	ErrMTU        = tun.ErrMTU
	ErrName       = tun.ErrName
	ErrAddress    = tun.ErrAddress
	ErrNoIPv6     = tun.ErrNoIPv6
	ErrNoRoute    = tun.ErrNoRoute
	ErrGone       = tun.ErrGone
)

// OpenTUN creates a TUN interface in the network namespace of the calling thread.
func OpenTUN(cfg TUNConfig) (*TUN, error) { return tun.Open(cfg) }

// FindDetours asks the kernel how it would route clients' packets to the prefixes, and reports those
// that would miss the named interface. untested is true if that cannot be known for some prefix.
//
// Deprecated: Only sheaf itself needs this.
func FindDetours(name string, prefixes []netip.Prefix) (found []Detour, untested bool, err error) {
	return tun.FindDetours(name, prefixes)
}

// CheckTUN returns the error that [OpenTUN] and adding the routes would, without changing the host.
// It warns of more specific routes of the host that would divert packets.
func CheckTUN(cfg TUNConfig, plan TUNPlan) (warnings []error, err error) { return tun.Check(cfg, plan) }

// KernelPrefixes returns the prefixes that a [TUN] installs for the given routes.
func KernelPrefixes(routes ...netip.Prefix) []netip.Prefix { return tun.KernelPrefixes(routes...) }

// IsCatchAll reports whether p is so large that the host is expected to have networks inside it.
func IsCatchAll(p netip.Prefix) bool { return tun.IsCatchAll(p) }

// OpenHost returns a Host that ignores the routes through except, which may be nil.
func OpenHost(except *TUN) (*Host, error) { return tun.OpenHost(except) }

// PutFallbacks adds an unreachable route for each prefix.
func PutFallbacks(metric uint32, prefixes []netip.Prefix) error {
	return tun.PutFallbacks(metric, prefixes)
}

// DropFallbacks removes the unreachable routes with this metric whose prefix is not in keep,
// and those with another metric whose prefix is. It returns the prefixes of the removed routes.
func DropFallbacks(metric uint32, keep []netip.Prefix) (dropped []netip.Prefix, err error) {
	return tun.DropFallbacks(metric, keep)
}

// GivesWay reports whether a host route with the metric other yields to a standby TUN's route.
func GivesWay(p netip.Prefix, other int, metric uint32) bool { return tun.GivesWay(p, other, metric) }

// AppendUnreachable appends an ICMP destination unreachable message about the packet p. It
// returns nil if p must not be answered.
func AppendUnreachable(dst, p []byte, reason Unreachable, from netip.Addr) []byte {
	return packet.AppendUnreachable(dst, p, reason, from)
}

// AppendTooBig is like [AppendUnreachable] for a packet that exceeds the MTU.
func AppendTooBig(dst, p []byte, mtu int, from netip.Addr) []byte {
	return packet.AppendTooBig(dst, p, mtu, from)
}

// AppendReset appends a TCP reset. next is the sequence number that the receiver expects.
func AppendReset(dst []byte, from, to netip.AddrPort, next uint32) []byte {
	return packet.AppendReset(dst, from, to, next)
}

// AppendRejection appends a gateway's answers to the packet p, which its policy denies: an ICMP
// error, and a TCP reset if p is a SYN. An answer that must not be sent is nil.
func AppendRejection(dst, p []byte) (report, reset []byte) { return packet.AppendRejection(dst, p) }

// Rejected returns the destination that an ICMP error from [AppendRejection] is about.
func Rejected(h *ip.Header) (to netip.AddrPort, ok bool) { return packet.Rejected(h) }

// Quoted returns the addresses of the packet that the valid ICMP error p quotes.
func Quoted(p []byte) (src, dst netip.Addr, ok bool) { return packet.Quoted(p) }
