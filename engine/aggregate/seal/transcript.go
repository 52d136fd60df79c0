package seal

import (
	"bytes"
	"crypto/hmac"
	"encoding/binary"
	"hash"

	"sheaf/internal/base/recordcipher"
)

// A Finished message is determined by the earlier handshake messages and its direction's secret (RFC 8446 section
// 4.4.4), so it can be computed instead of sent. The Sealer computes the server's Finished. The server's gateway
// predicts the client's Finished and sends its hash to the client's gateway, which replies with only that hash if
// the real record matches.

const (
	typeCertificateVerify = 15
	typeFinished          = 20
)

// A transcript is the running hash of a connection's handshake messages (RFC 8446 section 4.4.1). It starts with a
// ClientHello that both gateways have. The zero value is inactive.
type transcript struct {
	hash   hash.Hash // nil while inactive
	signed bool      // The server has sent a CertificateVerify, so the handshake uses no pre-shared key.
}

// begin starts the transcript with the two hello messages. It stays inactive unless s is a supported TLS 1.3
// suite.
func (t *transcript) begin(s Suite, client, server []byte) {
	t.stop()
	if p := s.find(); p != nil && p.TLS13 {
		t.hash = p.Hash()
		t.hash.Write(client)
		t.hash.Write(server)
	}
}

// stop deactivates the transcript, because one gateway has missed a message or the hash is no longer needed.
func (t *transcript) stop() { *t = transcript{} }

// appendVerify appends the verify_data of a Finished that follows the hashed messages. material is the sender's
// handshake secret.
func (t *transcript) appendVerify(dst []byte, p *recordcipher.Suite, material []byte) []byte {
	key, err := p.Expand(material, "finished", t.hash.Size())
	if err != nil { // HKDF cannot fail for this length.
		return dst
	}
	mac := hmac.New(p.Hash, key)
	mac.Write(t.hash.Sum(nil))
	clear(key)
	return mac.Sum(dst)
}

// finishedAt returns the offset of the Finished in a sequence of complete handshake messages. ok is true only if
// it is the last message and has n bytes of verify_data.
func finishedAt(content []byte, n int) (at int, ok bool) {
	for len(content)-at >= messageHead {
		size := messageLen(content[at:])
		if content[at] == typeFinished {
			return at, size == n && at+messageHead+n == len(content)
		}
		at += messageHead + size
	}
	return 0, false
}

// hasMessage reports whether a sequence of handshake messages includes one of the given type.
func hasMessage(content []byte, kind byte) bool {
	for at := 0; len(content)-at >= messageHead; at += messageHead + messageLen(content[at:]) {
		if content[at] == kind {
			return true
		}
	}
	return false
}

// follow adds a decrypted record to the transcript. It returns how many bytes at the end of the content the peer's
// Sealer can compute, so that they need not be sent.
func (o *Opener) follow(inner []byte) (known int) {
	t := &o.messages
	k := &o.keys
	if t.hash == nil {
		return 0
	}
	kind, b := recordcipher.Content(inner)
	if kind != handshake || k.stage != stageHandshake {
		t.stop()
		return 0
	}
	t.signed = t.signed || hasMessage(b, typeCertificateVerify)
	at, ok := finishedAt(b, t.hash.Size())
	if !ok {
		t.hash.Write(b)
		return 0
	}
	// The server's Finished covers the messages before it, and the client's also covers the server's Finished (RFC 8446
	// section 4.4.4).
	t.hash.Write(b[:at])
	verify := t.appendVerify(nil, k.current.suite, k.current.Material())
	t.hash.Write(b[at:])
	// The bytes are omitted only if the peer will compute exactly those that the server has sent.
	if bytes.Equal(verify, b[at+messageHead:]) {
		o.predictFinished()
		known = len(verify)
	}
	t.stop()
	return known
}

// follow adds a record's content to the transcript and returns it. If omitted is true, the content ends with a
// Finished header, and follow appends the verify_data.
func (s *Sealer) follow(r *reader, kind byte, content []byte, omitted bool) []byte {
	t := &s.messages
	if t.hash == nil || s.once || kind != handshake || s.stage != stageHandshake {
		r.check(!omitted)
		return content
	}
	if !omitted {
		t.hash.Write(content)
		return content
	}
	n := t.hash.Size()
	at := len(content) - messageHead
	r.check(at >= 0 && binary.BigEndian.Uint32(content[max(at, 0):]) == typeFinished<<24|uint32(n))
	if r.bad {
		return content
	}
	t.hash.Write(content[:at])
	s.scratch.fields = append(s.scratch.fields[:0], content...)
	s.scratch.fields = t.appendVerify(s.scratch.fields, s.keys.suite, s.keys.Material())
	t.stop()
	return s.scratch.fields
}

// predictFinished computes the record that will hold the client's Finished, and queues its hash for the peer. The
// server's Finished must already be in the transcript. A client that was not asked for a certificate sends nothing
// else first, except for early data. A wrong prediction is simply not used.
//
// The Finished of a resumed handshake is never predicted. It is the only proof that the ClientHello is not a
// replay (RFC 8446 section 8), so a gateway that supplied it would let a peer log in as any client whose
// ClientHello it has recorded.
func (o *Opener) predictFinished() {
	c := o.conn
	inbound := &c.inboundKeys[stageHandshake]
	if c.fromClient || c.certificates || !o.messages.signed ||
		inbound.material == nil || inbound.suite != o.keys.current.Suite() {
		return
	}
	keys, err := NewKeys(inbound.suite, inbound.material)
	if err != nil {
		return
	}
	inner := binary.BigEndian.AppendUint32(nil, typeFinished<<24|uint32(o.messages.hash.Size()))
	inner = o.messages.appendVerify(inner, keys.suite, inbound.material)
	inner = append(inner, handshake)
	record := keys.Seal(nil, recordHead(applicationData), nil, inner, 0)
	keys.Clear()
	name := o.scratch.texts.send(record)
	o.secrets.b = append(append(o.secrets.b, entryFinished), name[:]...)
}

// writePredicted replaces the client's Finished record with its hash, if the peer predicted exactly this record.
// It reports whether it did.
func (o *Opener) writePredicted(w *writer, record []byte) bool {
	if !o.predicted || o.keys.current != nil || o.keys.passed > 0 || nameOf(record) != o.expected {
		return false
	}
	if _, known := o.scratch.texts.received[o.expected]; !known {
		return false
	}
	o.opened = true
	o.Missed = true
	o.rest = 0
	o.predicted = false
	w.item(itemFinished)
	w.b = append(w.b, o.expected[:]...)
	w.bytes(nil, Piece{Type: handshake, Plain: true, Protected: true, Start: true})
	o.keys.pass()
	o.conn.count(len(record) - HeadLen - o.conn.suite.tagLen() - 1)
	return true
}
