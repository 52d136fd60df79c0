package tunnel

import (
	"sheaf/internal/base/netapi"
	"sheaf/tunnel/identity"
	"sheaf/tunnel/internal/congestion"
	"sheaf/tunnel/internal/datagram"
	"sheaf/tunnel/internal/socket"
)

// This file exports the names that are implemented in the packages below this one.

// Key is a gateway's Ed25519 private key. The zero Key is not usable. Its methods are:
//
//	Fingerprint() Fingerprint
//	Previous() []Fingerprint // It lists the further keys in the file, which a rotation leaves there.
//	Save(path string) error  // It writes a new file that only its owner can read, except on Windows.
//	String() string          // Like GoString, it shows only the fingerprint.
type Key = identity.Key

// Fingerprint is the SHA-256 of a gateway's public key, as a [32]byte. It identifies the gateway.
// Its String method returns the form that configuration files and [ParseFingerprint] accept.
type Fingerprint = identity.Fingerprint

// GenerateKey makes a new key from the system's random source.
func GenerateKey() (Key, error) { return identity.GenerateKey() }

// LoadKey reads a PEM file with a PKCS #8 block, as written by Key.Save and by
// "openssl genpkey -algorithm ed25519". The error matches [ErrPermissions], [ErrOwner],
// [ErrKey] or [ErrLoadKey].
func LoadKey(path string) (Key, error) { return identity.LoadKey(path) }

// InspectKey is like [LoadKey], but accepts another user's file. The caller must use only the key's fingerprints.
func InspectKey(path string) (Key, error) { return identity.InspectKey(path) }

// ParseFingerprint parses the text form of a fingerprint. It ignores case, dashes and spaces.
func ParseFingerprint(s string) (Fingerprint, error) { return identity.ParseFingerprint(s) }

// CredentialsDirectory returns the directory in which a service manager passes secrets to
// this process, or "". A key in it may have mode 0440.
func CredentialsDirectory() string { return identity.CredentialsDirectory() }

// A Network provides the tunnel's sockets. Addresses are host:port, and errors are those of package
// net. It is this interface:
//
//	ListenUDP(network, address string) (UDPConn, error) // network is "udp", "udp4" or "udp6".
//	ListenTCP(address string) (TCPListener, error)
//	DialTCP(ctx context.Context, address string, mss int) (TCPConn, error)
//	PathMTU(to net.Addr) int       // It returns 0 if the MTU is unknown.
//	Source(to net.Addr) netip.Addr // It returns the zero address if there is no route.
//
// If it also has the method LookupNetIP of net.Resolver, the tunnel resolves endpoints with it.
type Network = netapi.Network

// A UDPConn is a UDP socket of a [Network]. It is this interface:
//
//	quic.OOBCapablePacketConn
//	SetWriteBuffer(bytes int) error
//	ReadBatch(ms []ipv4.Message, flags int) (int, error) // It serves both IP versions.
type UDPConn = netapi.UDPConn

// A TCPListener is a listening TCP socket of a [Network]. It is this interface:
//
//	AcceptTCP() (TCPConn, error)
//	Addr() net.Addr
//	Close() error
type TCPListener = netapi.TCPListener

// A TCPConn is a TCP connection of a [Network]. It is this interface:
//
//	net.Conn
//	CloseWrite() error
//	SetLinger(seconds int) error
//	SetKeepAliveConfig(net.KeepAliveConfig) error
//	Info() (TCPInfo, bool) // It reports false if the system provides no statistics.
type TCPConn = netapi.TCPConn

// TCPInfo holds the kernel's statistics for a [TCPConn]. Its fields are:
//
//	Sent, Received           uint64 // all segments
//	DataSent, DataReceived   uint64 // segments with payload
//	BytesSent, BytesReceived uint64 // payload; only BytesSent includes duplicates
//	Resent, BytesResent      uint64 // retransmitted segments and their payload
//	Disordered               uint64 // segments that arrived after a gap
//	Unacked                  uint64 // segments in flight
//	Cwnd                     uint64 // the congestion window, in segments
//	RTT                      time.Duration
//	Closed                   bool // Both directions have ended.
//	Timestamps               bool // Segments carry the timestamp option.
//	ZeroWindow               bool // Data waits for the peer's receive window.
type TCPInfo = netapi.TCPInfo

// Usage holds the IP packets and bytes on the link. It is an array of [Volume], indexed by
// [Direction]. Its methods are:
//
//	Add(other *Usage)
//	Bytes() uint64 // It sums both directions.
type Usage = socket.Usage

// A Volume is one direction of a [Usage]. Its fields are:
//
//	Packets, Bytes uint64           // Bytes includes the IP headers.
//	Kinds          [NumKinds]uint64 // the part of Bytes that is overhead, by Kind
type Volume = socket.Volume

// Path is a snapshot of the path to a peer. A zero field is unknown. Its fields and methods are:
//
//	RTT, MinRTT, LatestRTT, RTTVar time.Duration // See RFC 9002 section 5.
//	Rate     int     // the capacity towards the peer, in bytes per second
//	Loss     float64 // the fraction of recent packets that were lost
//	InFlight int     // bytes that are neither acknowledged nor lost
//	Window   int     // bytes in flight that fill the path without building a queue
//	Pace     int     // the rate at which to fill the window, in bytes per second
//	Silent   bool    // The peer has stopped answering.
//
//	Policed   bool // The path drops whatever exceeds a rate.
//	Receiving bool // Large packets are arriving from the peer.
//	Repairing bool // A lost or overdue part of a transfer holds up the lane. Only Lane.Path sets it.
//
//	Timeout() time.Duration
//	ReceiptInterval() time.Duration
//	TransmitTime(bytes int) time.Duration
type Path = congestion.Path

// A Datagram is a thin datagram in clear text. Its fields are:
//
//	Number  uint64 // It starts at 1 and must grow, because it is the nonce. Repeats, with the flag 0x08, count separately.
//	Flags   uint8  // It is at most 0x1f, or 0x0f on the bulk lane. It is authenticated but not encrypted.
//	Payload []byte
type Datagram = datagram.Datagram

type (

	// A Direction is [Sent] or [Received].
	Direction = socket.Direction
	// A Kind is the purpose of transport overhead.
	Kind = socket.Kind
)

// The directions are those of this gateway.
const (
	Sent     = socket.Sent
	Received = socket.Received
)

// The kinds of overhead.
const (
	Handshakes       = socket.Handshakes       // Opening and closing connections, including failed attempts.
	Keepalives       = socket.Keepalives       // Keepalives, probes and their answers.
	Acknowledgements = socket.Acknowledgements // Packets that only acknowledge or open a window.
	Retransmissions  = socket.Retransmissions  // Bytes that were sent or received before.
	NumKinds         = socket.NumKinds
)

const (
	// MaxDatagram is the largest payload of a thin datagram.
	MaxDatagram = datagram.MaxPayload
	// DatagramWindow is how many datagram numbers are accepted, starting with the expected one.
	DatagramWindow = datagram.Window
)
