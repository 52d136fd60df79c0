package carryover

import "net/netip"

// An Owner names the part of a gateway that runs a relay.
type Owner string

// These are the owners.
const (
	Hosts      Owner = "hosts"      // Split mode, or a site for one of its adopted servers
	Adoption   Owner = "adoption"   // A hub, for an adopted server
	Terminator Owner = "terminator" // The tables [terminate], [[tls]] and [[upstream]]
	Forwarder  Owner = "forwarder"  // A [[forward]] table
)

// A Relay is two ends, between which the gateway copies bytes. It holds no bytes itself.
type Relay struct {
	Owner Owner
	// Race is set if a site has chosen the path to an adopted server.
	Race *Race
	// From is the client, and To the address that it has dialled, as this gateway's hosts know them.
	From, To netip.AddrPort
	// Listener is the address at which a Forwarder has accepted the client.
	Listener string
	// Backend is where [terminate] has connected to for To.
	Backend string

	Client, Server End
	// Way is set if a hub stands in for the adopted server.
	Way *HubWay
}

// Descriptors returns those of the relay's sockets.
func (r *Relay) Descriptors() (all []*Descriptor) {
	for _, d := range []*Descriptor{r.Client.Socket, r.Server.Socket} {
		if d != nil {
			all = append(all, d)
		}
	}
	return all
}

// An End is one of a relay's two connections.
type End struct {
	// One of these three is the end's base. None is set if the connection has ended, and has left only Unread.
	TCP    *TCP
	Socket *Descriptor
	Stream *StreamRef

	// Unread has the bytes that precede the base's next ones, and Unsent those that the base has yet to be given.
	// Both are as the base carries them, so they are encrypted if the end has TLS.
	Unread, Unsent []byte
	// IsBroken is set if the base has failed behind Unread.
	IsBroken bool
	// IsClosed is set if the base has been given its end of file.
	IsClosed bool

	// These layers lie on top of the base, in this order. Each may be nil.
	TLS  *TLS
	Info *Info
	Pace *Pace

	// Chain has the certificates that a client has presented to the gateway, in DER.
	Chain [][]byte
	// Identity is set if the gateway has presented a site's identity to the server.
	Identity *Identity
}

// An Identity says why a hub has presented a certificate to an upstream.
type Identity struct {
	Site string
	// Device is the SHA-256 of the certificate that the device has presented, or zero. Used is that of the hub's.
	Device, Used [32]byte
}

// A StreamRef names a stream by its position among those of a [Peer].
type StreamRef struct {
	Peer  string
	Index int
	// Remote is the address under which this gateway's hosts know the stream's other host.
	Remote netip.AddrPort
}

// A Pace is the queue that keeps a client to the quota of its MQTT broker.
type Pace struct {
	Rate int
	// HasBegun is set once the client has sent a byte, and IsMQTT while its packets can be followed.
	HasBegun, IsMQTT bool
	// Packet is the position behind Held.
	Packet Packet
	Held   []byte
	// IsHolding is set if the rest of the current packet belongs in Held.
	IsHolding bool
}

// A Packet is a position in a stream of MQTT packets. The zero value lies between two packets.
type Packet struct {
	// Header has the bytes of the current packet's fixed header that have passed.
	Header []byte
	// Remaining counts the bytes that its body still lacks, once the header is complete.
	Remaining int
}
