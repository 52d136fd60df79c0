package seal

import (
	"net/netip"

	"sheaf/parsers"
	"sheaf/parsers/tls"
)

// RandomLen is the length in bytes of a ClientHello's random (RFC 8446 section 4.1.2), which identifies a
// connection in a key log.
const RandomLen = tls.RandomLen

// Secrets holds a connection's entries from a key log. TLS 1.2 has a 48-byte master secret (RFC 5246 section 8.1).
// TLS 1.3 has handshake and traffic secrets for each direction, which are as long as the suite's hash: 32 or 48
// bytes (RFC 8446 section 7.1). Unknown secrets are empty.
type Secrets struct {
	Master          []byte // CLIENT_RANDOM in a key log
	ClientHandshake []byte // CLIENT_HANDSHAKE_TRAFFIC_SECRET
	ServerHandshake []byte // SERVER_HANDSHAKE_TRAFFIC_SECRET
	ClientTraffic   []byte // CLIENT_TRAFFIC_SECRET_0
	ServerTraffic   []byte // SERVER_TRAFFIC_SECRET_0
}

// clear overwrites the secrets.
func (s *Secrets) clear() {
	for _, b := range [][]byte{s.Master, s.ClientHandshake, s.ServerHandshake, s.ClientTraffic, s.ServerTraffic} {
		clear(b)
	}
}

// A Source, such as a key log, looks up a connection's secrets by its client random. The caller owns the result
// and erases it. The result is empty if the secrets are not known yet. A Source must allow repeated and concurrent
// calls.
type Source interface {
	Secrets(random *[RandomLen]byte) Secrets
}

// A Forgetter is a Source that erases a connection's secrets when it is notified that the connection has ended.
type Forgetter interface {
	Forget(random *[RandomLen]byte)
}

// A Binder is a Source that reserves each entry for one flow. A Source that serves several
// peers must be a Binder, and must never combine two handshakes in one entry.
type Binder interface {
	// Bind reserves an entry for a flow, given in the direction from client to server. It
	// reports false if the entry does not exist or belongs to another flow.
	Bind(random *[RandomLen]byte, flow parsers.FlowKey) bool
}

// Config selects the connections to decrypt and the source of their secrets.
type Config struct {
	// Served reports whether connections to a server may be decrypted.
	Served func(server netip.AddrPort) bool
	// Secrets is the local source of secrets. It is nil if only the peer has one.
	Secrets Source
	// Trusted reports whether the peer may send from an address, and so may supply keys for that address's
	// connections. If it is nil, all addresses are trusted.
	Trusted func(from netip.Addr) bool
	// Resumed, if set, returns the [Session] between a client behind the peer and a server in this process, or nil.
	// The caller owns the result and erases it.
	Resumed func(client, server netip.AddrPort) *Session
}
