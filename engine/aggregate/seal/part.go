package seal

import (
	"encoding/binary"

	"sheaf/internal/base/recordcipher"
)

// A part is a record that spans TCP segments. Its plaintext is kept until the end, to compute the tag.
type part struct {
	head   [3]byte
	nonce  [explicitLen]byte
	inner  []byte // the plaintext so far
	length int    // the length of the complete plaintext
	tag    [TagLen]byte
	tagged int  // bytes of the tag seen so far
	wrong  bool // whether any of them differ from the computed tag
}

// begin starts a record.
func (p *part) begin(head [3]byte, nonce [explicitLen]byte, length int) {
	p.head = head
	p.nonce = nonce
	p.inner = p.inner[:0]
	p.length = length
	p.tagged = 0
	p.wrong = false
}

// add decrypts the next bytes of the record, appends them to p.inner and returns them. After the last byte it
// computes the tag.
func (p *part) add(k *Keys, number uint64, b []byte, scratch *scratch) []byte {
	at := len(p.inner)
	p.inner = append(p.inner, b...)
	k.XOR(p.inner[at:], b, number, &p.nonce, at)
	p.finish(k, number, at, scratch)
	return p.inner[at:]
}

// finish computes the tag if the plaintext has just become complete. at is its length before the last addition.
func (p *part) finish(k *Keys, number uint64, at int, scratch *scratch) {
	if len(p.inner) == p.length && (at < p.length || at == 0) {
		scratch.record = k.AppendTag(scratch.record[:0], p.head, &p.nonce, p.inner, number)
		copy(p.tag[:], scratch.record)
	}
}

// beginPart decrypts the start of a record that continues in the next segment. had bytes of its header were in
// earlier segments.
func (o *Opener) beginPart(w *writer, b []byte, had int) int {
	k := o.keys.current
	size := int(binary.BigEndian.Uint16(o.head[3:]))
	all := append(append(o.scratch.record[:0], o.head[:]...), b[HeadLen-had:]...)
	o.scratch.record = all
	o.prepare(w, o.keys.number, had)
	var nonce [explicitLen]byte
	copy(nonce[:], all[HeadLen:][:k.NonceLen()])
	given := o.unexpected(all)
	o.part.begin([3]byte(o.head[:]), nonce, size-k.NonceLen()-k.TagLen())
	o.inside = true
	o.peer.inside = true
	o.peer.head = 0
	// The peer's Sealer drops its transcript at a partial record (SPEC.md section 10.3), so this end does too.
	o.messages.stop()

	fields := append(o.scratch.fields[:0], o.head[0])
	fields = binary.BigEndian.AppendUint16(fields, uint16(o.part.length))
	fields = append(fields, given...)
	o.scratch.fields = fields
	m := byte(itemBegin)
	if given != nil {
		m |= flagNonce
	}
	o.rest -= HeadLen - had + k.NonceLen()
	return HeadLen - had + k.NonceLen() + o.piece(w, m, b[HeadLen-had+k.NonceLen():])
}

// pass processes the next bytes of a record that started in an earlier segment.
func (o *Opener) pass(w *writer, p []byte) int {
	if !o.inside || w.passThrough {
		o.inside = false
		return o.plain(w, p, false)
	}
	o.opened = true
	o.scratch.fields = o.scratch.fields[:0]
	return o.piece(w, itemMore, p)
}

// piece decrypts the next bytes of a record that spans segments, and checks whatever part of the tag is in this
// segment. m is the item's marker.
func (o *Opener) piece(w *writer, m byte, b []byte) int {
	p := &o.part
	k := o.keys.current
	n := min(o.rest, len(b))
	o.rest -= n
	text := min(p.length-len(p.inner), n)
	inner := p.add(k, o.keys.number, b[:text], o.scratch)
	tag := b[text:n]
	wrong := string(tag) != string(p.tag[p.tagged:p.tagged+len(tag)])
	p.tagged += len(tag)
	p.wrong = p.wrong || wrong
	complete := len(p.inner) == p.length
	if complete && p.tagged < k.TagLen() {
		m |= flagCut
	}
	// The earlier pieces have already left as plaintext, so a wrong tag cannot keep the record encrypted. The peer gets
	// the tag's bytes instead, and thereby still rebuilds the segment exactly.
	if wrong {
		m |= flagWrong
	}
	w.item(m)
	w.b = append(w.b, o.scratch.fields...)
	if m&flagCut != 0 {
		w.b = append(w.b, byte(p.tagged))
	}
	if wrong {
		w.b = append(w.b, tag...)
	}
	o.writePiece(w, inner, m&itemKind == itemBegin, complete)
	if p.tagged == k.TagLen() {
		o.endPart()
	}
	return n
}

// writePiece writes the next plaintext of a record that spans segments.
func (o *Opener) writePiece(w *writer, inner []byte, start, complete bool) {
	kind := o.part.head[0]
	closing := 0
	if complete && o.keys.current.suite.TLS13 {
		var b []byte
		kind, b = recordcipher.Content(o.part.inner)
		closing = min(len(o.part.inner)-len(b), len(inner))
	}
	n := len(inner) - closing
	w.bytes(inner[:n], Piece{Type: kind, Start: start})
	if closing > 0 {
		w.bytes(inner[n:], Piece{Type: kind, Closing: true})
	}
}

// endPart updates the state after the last byte of a record that spans segments.
func (o *Opener) endPart() {
	o.inside = false
	o.peer.inside = false
	o.keys.number++
	o.peer.number = o.keys.number
	if o.part.wrong {
		o.keys.passed++ // The record may belong to the next stage, whose search for a sequence number uses this count.
		o.keys.miss()
		return
	}
	o.keys.prove()
	o.learn(o.part.head[0], o.part.inner)
}
