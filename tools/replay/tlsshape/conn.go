// Package tlsshape reads a captured TLS connection without its keys.
//
// A [Conn] finds the records, follows the handshake, and returns the size of each record's plaintext. A [Witness]
// compares those sizes and their times with MQTT's pings and acknowledgements, and with the keepalives of other protocols.
//
// Limitations: padding hides the sizes. Without the handshake, the cipher's overhead is a guess.
package tlsshape

import "sheaf/parsers/tls"

// An End is one of a connection's two hosts.
type End int

// The Client has connected to the Server.
const Client, Server End = 0, 1

// These are the sizes of MQTT's control packets. An acknowledgement of MQTT 5 can have a reason and empty properties.
const (
	PingSize   = 2
	ackSize    = 4
	MaxAckSize = 6
)

const (
	// These are what TLS 1.2 adds to a record with ChaCha20-Poly1305, and with AES-GCM.
	overheadChaCha = 16
	overheadGCM    = 8 + 16
	// minTicket is smaller than the NewSessionTicket messages of TLS 1.3, and larger than a usual CONNACK.
	minTicket = 50
	// maxTickets is the most that common servers send after a handshake.
	maxTickets = 4
)

// A phase says how far a connection has got after its TLS handshake.
type phase int

const (
	awaitingConnect phase = iota
	awaitingConnack
	loggedIn
)

// A Write is a record with an application's data.
type Write struct {
	// Size is that of the plaintext. It is zero or less if padding hides it, or if the overhead was guessed wrongly.
	Size int
	// IsLogin is set for each end's first write after the handshake.
	IsLogin bool
	// MayBeTicket is set for the server's first writes if a session ticket would look the same.
	MayBeTicket bool
	// length is that of the ciphertext.
	length int
}

// A Conn follows the records of one connection.
type Conn struct {
	// handshake is nil if the connection began before the capture.
	handshake *handshake
	phase     phase
	tickets   int
	// overhead is what encryption adds to a record. Without a handshake, it follows from the shortest record.
	overhead, shortest int
	readers            [2]recordReader
	records            []record
	writes             []Write
}

// NewConn returns a Conn before its ClientHello, or else one that is already under way.
func NewConn(hasHandshake bool) *Conn {
	if hasHandshake {
		return &Conn{handshake: new(handshake)}
	}
	return &Conn{phase: loggedIn, overhead: overhead13, shortest: maxRecord}
}

// Handshake reports whether a handshake has been followed to its end, and whether the server has signed it.
func (c *Conn) Handshake() (hasEnded, isFull bool) {
	if c.handshake == nil {
		return false, false
	}
	return c.handshake.hasEnded(), c.handshake.isFull
}

// Add returns the writes that begin in a gap of the given length, and in the payload after it. The payload is
// borrowed for the call, and the result until the next call.
func (c *Conn) Add(from End, gap int, payload []byte) []Write {
	reader := &c.readers[from]
	c.records = reader.read(reader.skip(c.records[:0], gap), payload)
	c.writes = c.writes[:0]
	for _, r := range c.records {
		if c.followHandshake(from, r) || r.kind != tls.ApplicationData {
			continue
		}
		w := Write{Size: r.length - c.overhead, length: r.length}
		switch {
		case c.phase == awaitingConnect && from == Client:
			c.phase = awaitingConnack
			w.IsLogin = true
		case c.phase == awaitingConnect:
			w.MayBeTicket = true
		case c.phase != awaitingConnack || from == Client:
		case c.overhead == overhead13 && w.Size >= minTicket && c.tickets < maxTickets:
			c.tickets++
			w.MayBeTicket = true
		default:
			c.phase = loggedIn
			w.IsLogin = true
		}
		c.writes = append(c.writes, w)
	}
	return c.writes
}

// followHandshake learns the overhead of the records, and reports whether r belongs to the handshake.
func (c *Conn) followHandshake(from End, r record) bool {
	if c.handshake == nil {
		c.inferOverhead(r)
		return false
	}
	belongs := c.handshake.add(from, r)
	c.overhead = c.handshake.overhead
	return belongs
}

// inferOverhead assumes that the shortest record so far is a ping or an acknowledgement, if its length permits.
func (c *Conn) inferOverhead(r record) {
	if r.kind != tls.ApplicationData || r.length >= c.shortest || r.length < overheadChaCha+PingSize {
		return
	}
	c.shortest = r.length
	for _, overhead := range [...]int{overheadChaCha, overhead13, overheadGCM} {
		if size := r.length - overhead; size == PingSize || (size >= ackSize && size <= MaxAckSize) {
			c.overhead = overhead
		}
	}
}
