package tunnel

import (
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/datagram"
	"sheaf/tunnel/internal/estimate"
	"sheaf/tunnel/internal/identity"
	"sheaf/tunnel/internal/socket"
)

// This file exports the names that are implemented in internal packages.

type (
	// Key is a gateway's Ed25519 private key. Printing it shows only its fingerprint.
	Key = identity.Key
	// Fingerprint is the SHA-256 of a gateway's public key. It identifies the gateway.
	Fingerprint = identity.Fingerprint
)

// GenerateKey makes a new key from the system's random source.
func GenerateKey() (Key, error) { return identity.GenerateKey() }

// LoadKey reads a PEM file with a PKCS #8 block, as written by Key.Save and by
// "openssl genpkey -algorithm ed25519". The error matches [ErrPermissions], [ErrOwner],
// [ErrKey] or [ErrLoadKey].
func LoadKey(path string) (Key, error) { return identity.LoadKey(path) }

// ParseFingerprint parses the text form of a fingerprint. It ignores case, dashes and spaces.
func ParseFingerprint(s string) (Fingerprint, error) { return identity.ParseFingerprint(s) }

// CredentialsDirectory returns the directory in which a service manager passes secrets to
// this process, or "". A key in it may have mode 0440.
func CredentialsDirectory() string { return identity.CredentialsDirectory() }

type (
	// A Network provides the tunnel's sockets. If it also has the method LookupNetIP of
	// net.Resolver, the tunnel resolves endpoints with it.
	Network = socket.Network
	// A UDPConn is a UDP socket of a [Network].
	UDPConn = socket.UDPConn
	// A TCPListener is a listening TCP socket of a [Network].
	TCPListener = socket.TCPListener
	// A TCPConn is a TCP connection of a [Network].
	TCPConn = socket.TCPConn
	// TCPInfo holds the kernel's statistics for a [TCPConn].
	TCPInfo = socket.TCPInfo

	// Usage holds the IP packets and bytes on the link, indexed by [Direction].
	Usage = socket.Usage
	// A Volume is one direction of a [Usage].
	Volume = socket.Volume
	// A Direction is [Sent] or [Received].
	Direction = socket.Direction
	// A Kind is the purpose of transport overhead.
	Kind = socket.Kind

	// Path is a snapshot of the round trip, rate and loss on the path to a peer.
	Path = estimate.Path

	// CallStats counts the incoming handshakes of one transport by their result.
	CallStats = admission.CallStats
	// A RefusedCall is a connection from a gateway whose key is not configured.
	RefusedCall = admission.RefusedCall

	// A Datagram is a thin datagram in clear text.
	Datagram = datagram.Datagram
)

// The directions are those of this gateway.
const (
	Sent     = socket.Sent
	Received = socket.Received
)

// The kinds of overhead.
const (
	Handshakes       = socket.Handshakes       // Opening and closing connections, also in vain.
	Keepalives       = socket.Keepalives       // Keepalives, probes and their answers.
	Acknowledgements = socket.Acknowledgements // Packets that only acknowledge or open a window.
	Retransmissions  = socket.Retransmissions  // Bytes that had passed this end before.
	NumKinds         = socket.NumKinds
)

const (
	// MaxDatagram is the largest payload of a thin datagram.
	MaxDatagram = datagram.MaxPayload
	// DatagramWindow is how many datagram numbers are accepted, starting with the expected one.
	DatagramWindow = datagram.Window
)
