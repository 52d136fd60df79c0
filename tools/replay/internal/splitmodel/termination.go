package splitmodel

import (
	"net/netip"
	"time"

	"sheaf/engine/aggregate/seal"
	"sheaf/parsers"
)

// A Termination describes a site that terminates all TLS connections, as it does for a broker that was adopted with its
// certificate.
type Termination struct {
	// Guess stands for the bytes that Secrets does not decrypt.
	Guess Guess
	// Secrets supplies the session keys. It may be nil.
	Secrets seal.Source
	// HidesProtocol reports whether a server's records may have any protocol. If it is nil, all are taken to have MQTT.
	HidesProtocol func(server netip.AddrPort) bool
}

// TerminateTLS makes the site terminate TLS.
func (c *Capture) TerminateTLS(t Termination) {
	c.termination = t
	c.guesser = newGuesser(t.Guess)
}

// HasTerminated reports whether a TLS connection has had data after its handshake.
func (c *Capture) HasTerminated() bool { return c.hasTerminated }

// HasDecrypted reports whether some of that data is real.
func (c *Capture) HasDecrypted() bool { return c.hasDecrypted }

// These replace the server's port of a connection with a stand-in. Scanners then recognise MQTT even if the CONNECT is
// not in the capture, and expect no protocol in opaque bytes.
const (
	mqttPort   = 1883
	opaquePort = 1
)

// terminate makes the site terminate the rest of a connection.
func (c *Capture) terminate(conn *captured, hasHandshake bool) {
	server := conn.key.Remote
	conn.standIn = newStandIn(c.guesser, hasHandshake)
	if hides := c.termination.HidesProtocol; hides != nil && hides(server) {
		conn.standIn.hidden = new(dialogue)
	}
	if hasHandshake && c.termination.Secrets != nil {
		conn.decrypter = newDecrypter(c.termination.Secrets, server)
	}

	conn.resumed = !hasHandshake
	for i := range conn.ways {
		conn.ways[i].scanner = parsers.Stream{}
		conn.ways[i].missing = 0
	}
}

// addTerminated is addNext for a connection that the site terminates. A gap counts at once, so the retransmission that
// fills it is ignored.
func (c *Capture) addTerminated(at time.Duration, w *Write, key parsers.FlowKey, gap int, payload []byte) {
	conn := w.conn
	c.plaintext = c.plaintext[:0]
	// The stand-in follows every handshake, but has nothing to add once the real data is known.
	if hasEnded, _ := conn.standIn.tls.Handshake(); !hasEnded || !conn.isDecrypted() {
		c.plaintext = conn.standIn.appendPackets(c.plaintext, at, w.from, gap, payload)
		w.exchange = conn.standIn.exchange
		conn.standIn.exchange = nil
	}
	if conn.decrypter != nil {
		c.decrypt(w, &key, gap, payload)
	}
	c.hasTerminated = c.hasTerminated || len(c.plaintext) > 0

	if conn.decrypter == nil {
		conn.replacePort(w.from, &key)
	}
	c.scan(w, &key, c.plaintext)
}

// decrypt replaces the stand-in's bytes in c.plaintext by the real ones. If the keys have fitted no record by the time
// of the first data, the connection keeps its stand-in for good.
func (c *Capture) decrypt(w *Write, key *parsers.FlowKey, gap int, payload []byte) {
	conn := w.conn
	guessed := len(c.plaintext)
	both, missed := conn.decrypter.appendPlaintext(c.plaintext, w.from, key, gap, payload)
	if !conn.isDecrypted() {
		if guessed > 0 {
			conn.decrypter = nil
		}
		return
	}

	c.plaintext = append(both[:0], both[guessed:]...)
	c.hasDecrypted = c.hasDecrypted || len(c.plaintext) > 0
	if missed > 0 {
		c.plaintext = c.guesser.appendBody(c.plaintext, min(missed, seal.MaxFragment))
		conn.ways[w.from].scanner.Lost()
		w.isOutOfStep = true
	}
}

// isDecrypted reports whether the connection's writes are its real plaintext.
func (c *captured) isDecrypted() bool { return c.decrypter != nil && c.decrypter.hasKeys }

// isGuessed reports whether the connection's writes are those of its stand-in.
func (c *captured) isGuessed() bool { return c.standIn != nil && !c.isDecrypted() }

// replacePort gives the connection, and the key of one of its flows, the server's port that suits the stand-in.
func (c *captured) replacePort(from End, key *parsers.FlowKey) {
	port := uint16(mqttPort)
	if c.standIn.isOpaque() {
		port = opaquePort
	}
	c.key.Remote = netip.AddrPortFrom(c.key.Remote.Addr(), port)
	if from == Site {
		key.DstPort = port
	} else {
		key.SrcPort = port
	}
}
