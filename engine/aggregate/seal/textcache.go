package seal

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
)

// A client that resumes a session sends back a ticket that the server gave it (RFC 8446 sections 2.2 and 4.6.1).
// The ticket has 200 bytes or more, and both gateways have already seen it in the other direction, so it is
// replaced by a short hash. ClientHellos, which determine part of the ServerHello, and predicted Finished records
// are referred to in the same way. This file calls all of these texts.

// A textName is the first 8 bytes of a text's SHA-256. Finding a text for a given name is infeasible, but a client
// could craft two ClientHellos with the same name and so end an epoch. A ClientHello is therefore not cached if a
// different text has its name. Clients cannot choose the contents of tickets or encrypted records.
type textName [8]byte

func nameOf(text []byte) textName {
	sum := sha256.Sum256(text)
	return textName(sum[:])
}

const (
	// maxTexts is how many of the newest received texts can be referred to by name. The sender stores that many,
	// plus those that are still in flight. A ticket has about 250 bytes and a ClientHello 300 to 1,800, and a
	// broker issues one or two tickets to each client.
	maxTexts = 1 << 13

	minText = 32   // in bytes; a name would save little on a shorter text
	maxText = 2048 // RFC 8446 allows 65,535; tickets that include a client certificate have about 1,500
)

// A textCache tracks the tickets and handshake messages that a lane's two ends can refer to by hash. This end may
// refer to those in received, for which it needs only the names. The peer may refer to those in sent, so their
// bytes are stored.
type textCache struct {
	received map[textName]int // how often each name occurs in order
	order    []textName       // a ring buffer of the received names
	oldest   int

	sent    map[textName]*text
	queue   []sentText // the sent names, oldest first
	bytes   int        // the total size of the texts in sent
	pending int        // entries at the end of queue that are not in a frame yet
	acked   int        // entries at the start of queue that the peer has acknowledged
}

type text struct {
	bytes []byte
	times int // how often it occurs in textCache.queue
}

type sentText struct {
	name  textName
	frame uint64 // the number of the frame that carried it
}

// receive records a text that the peer sent. A repeated text is counted each time, as it is by the peer.
func (t *textCache) receive(b []byte) { t.receiveAs(nameOf(b)) }

// receiveAs records a text of which the peer sent only the name.
func (t *textCache) receiveAs(name textName) {
	if t.received == nil {
		t.received = make(map[textName]int)
	}
	t.received[name]++
	if len(t.order) < maxTexts {
		t.order = append(t.order, name)
		return
	}
	if old := t.order[t.oldest]; t.received[old] > 1 {
		t.received[old]--
	} else {
		delete(t.received, old)
	}
	t.order[t.oldest] = name
	t.oldest = (t.oldest + 1) % maxTexts
}

// taken reports whether a different stored text has the same name as b.
func (t *textCache) taken(b []byte) bool {
	other := t.sent[nameOf(b)]
	return other != nil && !bytes.Equal(other.bytes, b)
}

// send stores a copy of a text that the next frame carries or predicts, and returns its name.
func (t *textCache) send(b []byte) textName {
	name := nameOf(b)
	if t.sent == nil {
		t.sent = make(map[textName]*text)
	}
	if t.sent[name] == nil {
		t.sent[name] = &text{bytes: append([]byte(nil), b...)}
		t.bytes += cap(t.sent[name].bytes)
	}
	t.sent[name].times++
	t.queue = append(t.queue, sentText{name: name})
	t.pending++
	return name
}

// written records the number of the frame that carries the pending texts.
func (t *textCache) written(frame uint64) {
	for i := len(t.queue) - t.pending; i < len(t.queue); i++ {
		t.queue[i].frame = frame
	}
	t.pending = 0
}

// acknowledged is called after decoding a frame in which the peer acknowledged frames up to n. From then on, the
// peer can refer only to the newest maxTexts texts of those frames and to later ones. Older texts are dropped, a
// whole frame's at a time.
func (t *textCache) acknowledged(n uint64) {
	for t.acked < len(t.queue)-t.pending && t.queue[t.acked].frame <= n {
		t.acked++
	}
	drop := 0
	for t.acked-drop > maxTexts {
		end := drop
		for end < t.acked && t.queue[end].frame == t.queue[drop].frame {
			end++
		}
		if t.acked-end < maxTexts {
			break
		}
		drop = end
	}
	t.forget(drop)
}

// forget drops the n oldest sent texts.
func (t *textCache) forget(n int) {
	if n == 0 {
		return
	}
	for _, old := range t.queue[:n] {
		if k := t.sent[old.name]; k.times > 1 {
			k.times-- // A later frame carried the same text.
		} else {
			t.bytes -= cap(k.bytes)
			delete(t.sent, old.name)
		}
	}
	t.queue = append(t.queue[:0], t.queue[n:]...)
	t.acked -= n
}

// ticketsIn calls use with the ticket of each complete NewSessionTicket message in b, the content of a handshake
// record (RFC 8446 section 4.6.1). Tickets outside minText to maxText bytes are skipped. The message is:
//
//	type(1) length(3) lifetime(4) age(4) length(1) nonce length(2) ticket ...
func ticketsIn(b []byte, use func(ticket []byte)) {
	const (
		newSessionTicket = 4
		fixed            = 8
	)
	for len(b) >= messageHead {
		n := messageLen(b)
		if n > len(b)-messageHead {
			return
		}
		message := b[messageHead:][:n]
		if at := fixed + 1; b[0] == newSessionTicket && len(message) > at {
			at += int(message[fixed])
			if len(message) >= at+2 {
				size := int(binary.BigEndian.Uint16(message[at:]))
				at += 2
				if size >= minText && size <= maxText && size <= len(message)-at {
					use(message[at : at+size])
				}
			}
		}
		b = b[messageHead+n:]
	}
}
