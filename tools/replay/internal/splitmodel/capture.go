package splitmodel

import (
	"bytes"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/split/beat"
	"sheaf/engine/split/stream"
	"sheaf/parsers"
	"sheaf/parsers/mqtt"
	"sheaf/tools/replay/tlsshape"
)

// maxConnections bounds the connections that are followed. Further ones stay in packet mode, as they
// would at a gateway. The bound leaves some of a session's streams free for connections that are
// closing.
const maxConnections = stream.MaxStreams / 2

// A Capture turns the segments of a capture into what the applications wrote. Several models can
// share one.
type Capture struct {
	// ClientsNeverWait keeps the times of messages that seem to have waited for an answer.
	ClientsNeverWait bool

	registry *parsers.Registry
	mqtt     parsers.ProtocolID
	conns    map[stream.Key]*captured
	// idle has the sequence number that the server expects on each connection that has shown only ACKs so far.
	// It is cleared when it reaches maxConnections.
	idle  map[stream.Key]seqnum.Value
	spans []parsers.Span
	data  []byte
	// guesser is nil unless the site terminates TLS.
	guesser       *guesser
	termination   Termination
	plaintext     []byte
	hasTerminated bool
	hasDecrypted  bool
	assumesLogin  bool
	large         int64 // large is the result of LargeBytes.
	// clientWrites counts the writes that followTurns has judged, and waitingWrites those that it has made wait.
	clientWrites, waitingWrites int64
	// isBridged is set by StoreAndForward. bridge is nil until an MQTT client appears.
	isBridged bool
	bridge    *captured
}

// captured is one TCP connection of the capture.
type captured struct {
	key  stream.Key // key is from the viewpoint of the site.
	ways [2]capturedWay
	// resumed is set if the connection began before the capture.
	resumed bool
	isn     uint32
	isMQTT  bool
	search  loginSearch
	turns   turns
	standIn *standIn // standIn is nil unless the site terminates the connection's TLS.
	// decrypter is nil unless the session keys may still replace the stand-in, or have done so.
	decrypter *decrypter
}

type capturedWay struct {
	scanner  parsers.Stream
	next     seqnum.Value
	started  bool
	ended    bool
	written  int64 // written counts the bytes that would cross the link.
	missing  int64 // missing counts the bytes of gaps in the capture.
	messages bool  // messages is set once the host has sent one.
	confirms bool  // confirms is set once the host has acknowledged a message.
}

// A Write is something that a host has done with its connection.
type Write struct {
	conn *captured
	from End
	data []byte // data is borrowed until the next call to Capture.Add.
	mqtt bool
	// exchange, if it is not nil, precedes the data. It is set when a TLS handshake ends at the site.
	exchange *exchange
	// after is how many bytes the host had received when it acted. It does not act before they arrive.
	after    int64
	fin, rst bool
	// isKeepalive is set for a client's TCP keepalive.
	isKeepalive bool

	// isOutOfStep is set if the data does not follow the host's earlier bytes.
	isOutOfStep bool
	// login, if it is not nil, is assumed to precede the data.
	login *login
	// isConfirmed is set if the other host has acknowledged an earlier message.
	isConfirmed bool

	// A Model sets these fields for its own copy. They say what the host's Repeater has made of the data.
	outcome beat.Outcome
	maxWait time.Duration
	// mayBeAnswered is set if only the real login could show that nothing answers the data.
	mayBeAnswered bool
}

// Clone returns a copy of the write that owns its data.
func (w Write) Clone() Write {
	w.data = bytes.Clone(w.data)
	return w
}

// Len returns the size of the write's data.
func (w Write) Len() int { return len(w.data) }

// crosses reports whether the write has something that must cross the link.
func (w *Write) crosses() bool { return len(w.data) > 0 || w.exchange != nil || w.fin || w.rst }

// beginsTLS reports whether a connection whose first write is w uses TLS.
func (w *Write) beginsTLS() bool { return w.exchange != nil || tlsshape.BeginsWithRecord(w.data) }

// NewCapture returns a Capture without connections.
func NewCapture(registry *parsers.Registry) *Capture {
	id, _ := registry.Lookup("mqtt")
	return &Capture{
		registry: registry, mqtt: id,
		conns: make(map[stream.Key]*captured), idle: make(map[stream.Key]seqnum.Value),
	}
}

// AssumesLogin reports whether a connection has begun before the capture, and has been given a made-up login.
// That leaves out MQTT over TCP.
func (c *Capture) AssumesLogin() bool { return c.assumesLogin }

// smallMessage is the size up to which a message is small. A window gains little for a larger one.
const smallMessage = 2 << 10

// LargeBytes returns by how many bytes the unencrypted messages so far have exceeded the size of a small one.
func (c *Capture) LargeBytes() int64 { return c.large }

// Add takes a TCP segment that a host at the given end has sent. It reports false if the segment
// stays in packet mode. Retransmissions, bare ACKs and MQTT's pings yield a Write that does nothing.
func (c *Capture) Add(at time.Duration, from End, seg *parsers.Segment) (Write, bool) {
	key := stream.Key{
		Local:  netip.AddrPortFrom(seg.Key.SrcAddr(), seg.Key.SrcPort),
		Remote: netip.AddrPortFrom(seg.Key.DstAddr(), seg.Key.DstPort),
	}
	if from == Hub {
		key.Local, key.Remote = key.Remote, key.Local
	}
	conn := c.conns[key]
	syn := seg.Flags&parsers.FlagSYN != 0
	payload := seg.Payload()
	clientSYN := syn && from == Site
	if conn != nil && clientSYN && conn.isn != seg.Seq {
		conn = nil // The client uses the same ports again.
	}
	seq := seqnum.Value(seg.Seq)
	isKeepalive := from == Site && c.isKeepalive(key, seg)
	if isKeepalive {
		payload = nil
	}
	if syn || isKeepalive {
		seq++
	}
	if conn == nil {
		if !syn && !isKeepalive && len(payload) == 0 {
			c.followIdle(key, from, seg)
			return Write{}, true
		}
		if len(c.conns) >= maxConnections {
			return Write{}, false
		}
		conn = &captured{key: key, resumed: !syn, isn: seg.Seq}
		if conn.resumed {
			conn.search.left = maxGuesses
		}
		c.conns[key] = conn
		delete(c.idle, key)
	}
	way := &conn.ways[from]
	w := Write{conn: conn, from: from, isKeepalive: isKeepalive}
	if !way.started {
		way.started = true
		way.next = seq
	}
	if end := seq.Add(seqnum.Size(len(payload))); way.next.LessThan(end) && !way.ended {
		gap := 0
		if seq.LessThan(way.next) {
			payload = payload[seq.Size(way.next):]
		} else {
			gap = int(way.next.Size(seq))
		}
		way.next = end
		c.addNext(at, &w, seg.Key, gap, payload)
	} else if n := int64(len(payload)); n > 0 && n <= way.missing && !way.ended {
		// The retransmission probably fills a gap. Its bytes cost about the same out of order.
		way.missing -= n
		w.isOutOfStep = true
		c.scan(&w, &seg.Key, payload)
	}
	c.findLogin(&w)
	c.followTurns(at, &w, seqnum.Value(seg.Ack))
	w.fin = seg.Flags&parsers.FlagFIN != 0 && !way.ended
	w.rst = seg.Flags&parsers.FlagRST != 0
	if closes := w.fin || w.rst; closes && len(w.data) == 0 {
		w.after = conn.ways[1-from].written
	}
	if w.fin && conn.isGuessed() {
		w.data = conn.standIn.appendFarewell(w.data, from)
	}
	way.written += int64(len(w.data))
	way.ended = way.ended || w.fin
	if bothEnded := way.ended && conn.ways[1-from].ended; w.rst || bothEnded {
		delete(c.conns, key)
	}
	if c.isBridged && conn.isMQTT {
		return c.forward(w), true
	}
	return w, true
}

// followTurns makes a client's write depend on the server's last answer, if the client has waited for that. ack is the
// segment's acknowledgement number.
func (c *Capture) followTurns(at time.Duration, w *Write, ack seqnum.Value) {
	conn := w.conn
	isAnsweredAtSite := c.isBridged && conn.isMQTT
	if len(w.data) == 0 || c.ClientsNeverWait || isAnsweredAtSite {
		return
	}

	hasReceivedAll := ack == conn.ways[1-w.from].next
	if w.from == Hub {
		if hasReceivedAll {
			conn.turns.answered(at)
		}
		return
	}

	c.clientWrites++
	hasWaited := conn.turns.wrote(at)
	if hasWaited && hasReceivedAll && w.after != conn.ways[Hub].written {
		w.after = conn.ways[Hub].written
		c.waitingWrites++
	}
}

// AssumesWaiting reports whether only their times have made more than a tenth of the clients' writes wait for an answer.
// That is a guess, because a client that sends quickly to a server nearby looks the same.
func (c *Capture) AssumesWaiting() bool { return 10*c.waitingWrites > c.clientWrites }

// isKeepalive reports whether a client's segment is a TCP keepalive, which begins one before the next sequence number,
// and has at most one byte (RFC 9293 section 3.8.4).
func (c *Capture) isKeepalive(key stream.Key, seg *parsers.Segment) bool {
	if len(seg.Payload()) > 1 || seg.Flags&(parsers.FlagSYN|parsers.FlagFIN|parsers.FlagRST) != 0 {
		return false
	}
	next, isKnown := c.idle[key]
	if conn := c.conns[key]; conn != nil {
		next, isKnown = conn.ways[Site].next, conn.ways[Site].started
	}
	return isKnown && seqnum.Value(seg.Seq).Add(1) == next
}

// followIdle takes a segment without data of a connection that is not followed.
func (c *Capture) followIdle(key stream.Key, from End, seg *parsers.Segment) {
	if len(c.idle) >= maxConnections {
		clear(c.idle)
	}
	if from == Hub {
		c.idle[key] = seqnum.Value(seg.Ack)
	}
}

// findLogin gives a write the login that its data continues, if the gateways could not follow the connection otherwise.
// They do not need one for MQTT over TCP, and none fits a stand-in.
func (c *Capture) findLogin(w *Write) {
	conn := w.conn
	if w.isOutOfStep {
		conn.search = loginSearch{left: maxGuesses}
	}
	if len(w.data) == 0 || conn.isMQTT || conn.isGuessed() {
		return
	}

	var parser string
	if id := c.spans[0].Protocol; id != parsers.Opaque {
		parser = c.registry.Name(id)
	}
	w.login = conn.search.next(w.from, parser, w.data)
	c.assumesLogin = c.assumesLogin || (w.login != nil && conn.resumed)
}

// addNext fills in w for a payload that follows all earlier ones, after a gap of the given length.
func (c *Capture) addNext(at time.Duration, w *Write, key parsers.FlowKey, gap int, payload []byte) {
	conn := w.conn
	if c.guesser != nil && conn.standIn == nil && !conn.isMQTT && tlsshape.BeginsWithRecord(payload) {
		c.terminate(conn, w.from == Site && tlsshape.BeginsWithClientHello(payload))
	}
	if conn.standIn != nil {
		c.addTerminated(at, w, key, gap, payload)
		return
	}

	if gap > 0 {
		conn.ways[w.from].scanner.Lost()
		conn.ways[w.from].missing += int64(gap)
		w.isOutOfStep = true
	}
	c.scan(w, &key, payload)
}

// scan fills in the data of w, without MQTT's pings.
//
// A capture shows a reply directly after its request, but in split mode the request may first wait for a
// window. The model therefore treats each write as a reaction to all that the other host has sent before
// it. Keepalives and messages are exceptions, apart from a connection's first message, which depends on its
// handshake. followTurns finds the other messages that are reactions.
func (c *Capture) scan(w *Write, key *parsers.FlowKey, payload []byte) {
	way := &w.conn.ways[w.from]
	c.spans = way.scanner.ScanInner(c.registry, key, payload, c.spans[:0])
	c.data = c.data[:0]
	for i := range c.spans {
		span := &c.spans[i]
		b := payload[:span.Len]
		payload = payload[span.Len:]
		name := mqtt.Name(span.Name)
		isMQTT := span.Protocol == c.mqtt
		w.conn.isMQTT = w.conn.isMQTT || isMQTT
		if isMQTT && c.isBridged && endsAtSite(name) {
			way.messages = true // The first message does not wait for a handshake across the link.
			continue
		}
		w.mqtt = w.mqtt || isMQTT
		if isPing := name == mqtt.PINGREQ || name == mqtt.PINGRESP; isMQTT && isPing {
			continue
		}
		message := span.Class == parsers.ClassData && (span.Event != nil || span.At > 0)
		spontaneous := span.Class == parsers.ClassPing ||
			span.Class == parsers.ClassHeartbeat ||
			(message && way.messages)
		if len(c.data) == 0 && !spontaneous {
			w.after = w.conn.ways[1-w.from].written
		}
		if message && w.from == Site {
			w.conn.turns.scanned(span)
		}
		c.data = append(c.data, b...)
		way.messages = way.messages || message
		way.confirms = way.confirms || span.Class == parsers.ClassAck
		if !span.Encrypted {
			c.large += int64(min(max(span.At+span.Len-smallMessage, 0), span.Len))
		}
	}
	w.data = c.data
	w.isConfirmed = w.conn.ways[1-w.from].confirms
}
