package tlsshape

import "time"

const (
	// replyTime is how long a host may take to answer, and closeTime how long before a FIN its last records may be.
	replyTime = 4 * time.Second
	closeTime = time.Second
	// maxHeartbeat is the size of AMQP's heartbeat, and of a PINGREQ in a WebSocket frame.
	// Those of STOMP and NATS are shorter.
	maxHeartbeat = 8
	// maskSize is what a client's WebSocket frame has more than a server's (RFC 6455 section 5.2).
	maskSize = 4
	// minSilence is the least pause before a keepalive, and minKeepalives is how many show that they recur.
	minSilence    = time.Second
	minKeepalives = 2
	// Loss and a capture's gaps cause some misfits. One is allowed for so many fits, or for so many writes.
	fitsPerMisfit   = 4
	writesPerMisfit = 10
)

// Evidence counts the writes on the connections to one server.
type Evidence struct {
	// fits counts the answers that have the size of a PINGRESP, CONNACK or PUBACK.
	// misfits counts the short writes that MQTT does not explain.
	writes, fits, misfits int
	// keepalives counts the short writes that end a silence, in any protocol.
	keepalives     int
	webSocketPings int
}

// ShowsMQTT reports whether the server answers as an MQTT broker does.
func (e *Evidence) ShowsMQTT() bool { return e.fits > 0 && e.misfits*fitsPerMisfit <= e.fits }

// AllowsMQTT reports whether little speaks against MQTT. Messages at QoS 0 neither show nor contradict it.
func (e *Evidence) AllowsMQTT() bool { return e.misfits*writesPerMisfit <= e.writes }

// ShowsKeepalives reports whether the hosts keep their connections open as a broker and its clients do. HTTPS has no such
// short writes between its requests.
func (e *Evidence) ShowsKeepalives() bool {
	return e.webSocketPings > 0 || e.keepalives >= minKeepalives
}

// A Witness adds the writes of one connection to its server's [Evidence].
type Witness struct {
	conn     *Conn
	evidence *Evidence
	// last is the previous write. Its length is zero before the first.
	last     Write
	lastFrom End
	lastAt   time.Duration
	// Until answerBy, each end may still acknowledge a message, and until pongBy the server may answer a ping.
	answerBy [2]time.Duration
	pongBy   time.Duration
	// closing is what the latest writes have added, as far as they may be a DISCONNECT or a close_notify.
	// Those have a ping's size.
	closing Evidence
}

// NewWitness returns a Witness for a connection that has had no records.
func NewWitness(conn *Conn, evidence *Evidence) *Witness {
	return &Witness{conn: conn, evidence: evidence}
}

// Add takes the arguments of [Conn.Add] and their time.
func (w *Witness) Add(at time.Duration, from End, gap int, payload []byte) {
	for _, write := range w.conn.Add(from, gap, payload) {
		if write.MayBeTicket {
			continue
		}

		found := w.judge(at, from, write)
		if write.Size > 0 && write.Size <= maxHeartbeat && at >= w.lastAt+minSilence {
			found.keepalives = 1
		}
		if w.isWebSocketPong(at, from, write) {
			found.webSocketPings = 1
		}
		w.evidence.keepalives += found.keepalives
		w.evidence.writes++
		w.evidence.fits += found.fits
		w.evidence.misfits += found.misfits
		w.evidence.webSocketPings += found.webSocketPings
		w.remember(at, from, write, found)
	}
}

// judge returns the evidence that a write adds.
func (w *Witness) judge(at time.Duration, from End, write Write) Evidence {
	fit := Evidence{fits: 1}
	misfit := Evidence{misfits: 1}
	isAnswer := w.lastFrom != from && at < w.lastAt+replyTime
	// The previous size is calculated again, because this write may have corrected the overhead.
	size := write.Size
	lastSize := w.last.length - write.length + write.Size
	switch {
	case size <= 0 || size > maxHeartbeat:
	case size < PingSize:
		return misfit
	case size == PingSize:
		return w.judgePing(at, from, write)
	case from == Server && isAnswer && lastSize == maxHeartbeat && size == maxHeartbeat-maskSize:
		return misfit // This is a PINGRESP in a WebSocket frame.
	case size == ackSize && isAnswer && lastSize > maxHeartbeat:
		return fit
	case at >= w.answerBy[from] && at >= replyTime: // At the start, the capture may have missed the message.
		return misfit
	}
	return Evidence{}
}

// isWebSocketPong reports whether a write and the previous one have the sizes of two WebSocket frames with the same
// short payload. Only the client's frame has a mask.
func (w *Witness) isWebSocketPong(at time.Duration, from End, write Write) bool {
	if w.lastFrom == from || at >= w.lastAt+replyTime {
		return false
	}

	var sizes [2]int
	sizes[from] = write.Size
	sizes[w.lastFrom] = w.last.length - write.length + write.Size
	// Without a payload, the records could also be an empty frame of HTTP/2 and a WINDOW_UPDATE with another cipher.
	return sizes[Client] == sizes[Server]+maskSize && sizes[Server] > PingSize && sizes[Server] <= maxHeartbeat
}

// judgePing returns the evidence that a write with the size of a ping adds.
func (w *Witness) judgePing(at time.Duration, from End, write Write) Evidence {
	// A ping with ChaCha20 in TLS 1.2 is as long as STOMP's heartbeat in TLS 1.3.
	isAmbiguous := w.conn.handshake == nil && write.length == overheadChaCha+PingSize
	isRepeated := from == Client && w.pongBy != 0
	isUnasked := from == Server && at >= max(w.pongBy, replyTime)
	switch {
	case isRepeated || isUnasked:
		return Evidence{misfits: 1}
	case from == Server && w.pongBy != 0 && !isAmbiguous:
		return Evidence{fits: 1}
	}
	return Evidence{}
}

// remember records which answers a write permits.
func (w *Witness) remember(at time.Duration, from End, write Write, found Evidence) {
	if write.Size != PingSize || at >= w.lastAt+closeTime {
		w.closing = Evidence{}
	}
	switch {
	case write.Size == PingSize:
		w.closing.fits += found.fits
		w.closing.misfits += found.misfits
		w.closing.keepalives += found.keepalives
		w.pongBy = 0
		if from == Client {
			w.pongBy = at + replyTime
		}
	case write.Size > maxHeartbeat || at < w.answerBy[from]: // At QoS 2, an acknowledgement is answered too.
		w.answerBy[1-from] = at + replyTime
	}
	w.last = write
	w.lastFrom = from
	w.lastAt = at
}

// Close takes the connection's first FIN or RST. The Witness must not be used afterwards.
func (w *Witness) Close(at time.Duration) {
	if at < w.lastAt+closeTime {
		w.evidence.fits -= w.closing.fits
		w.evidence.misfits -= w.closing.misfits
		w.evidence.keepalives -= w.closing.keepalives
	}
}
