package seal

import (
	"encoding/binary"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/internal/base/recordcipher"
)

// A writer builds the decrypted form of a segment's payload as a sequence of items.
type writer struct {
	b           []byte
	last        int // the offset in b at which the last piece ended
	pieces      []Piece
	run         int  // the offset of the last item's length if that item is a sized itemPlain, and 0 otherwise
	passThrough bool // whether the segment must be sent unchanged, so that only the stream position is tracked
}

func (w *writer) item(m byte) {
	w.b = append(w.b, m)
	w.run = 0
}

func (w *writer) uint16(v int) { w.b = binary.BigEndian.AppendUint16(w.b, uint16(v)) }

// sized starts an item of n bytes. The length is omitted if last is true, which means that the item ends the
// segment.
func (w *writer) sized(m byte, n int, last bool) {
	if last {
		w.item(m)
		return
	}
	w.item(m | flagSized)
	w.uint16(n)
}

// plain starts an item of n unchanged bytes, which end the segment if last is true. Consecutive items of this kind
// are merged, because the markers for many empty records could make the payload longer than any packet.
func (w *writer) plain(n int, last bool) {
	if w.run > 0 {
		length := w.b[w.run:]
		binary.BigEndian.PutUint16(length, binary.BigEndian.Uint16(length)+uint16(n))
		return
	}
	w.sized(itemPlain, n, last)
	if !last {
		w.run = len(w.b) - 2
	}
}

// number writes the next record's sequence number, and how many of its header bytes were in earlier segments.
func (w *writer) number(number uint64, head int) {
	w.b = binary.AppendUvarint(w.b, number)
	w.b = append(w.b, byte(head))
}

// bytes ends an item with its content, and records it as a Piece.
func (w *writer) bytes(b []byte, p Piece) {
	p.From = w.last
	p.At = len(w.b)
	w.b = append(w.b, b...)
	p.To = len(w.b)
	w.last = len(w.b)
	w.pieces = append(w.pieces, p)
}

// A ring maps the TCP sequence numbers of recent records to their TLS sequence numbers, so that retransmitted
// segments can be decrypted.
type ring struct {
	entries []ringEntry
	oldest  int
}

type ringEntry struct {
	seq    seqnum.Value
	number uint64
}

// ringSize is how many records are remembered. It covers two congestion windows of ten segments, some of which
// hold several small records. A full ring takes 512 bytes.
const ringSize = 32

func (r *ring) add(seq seqnum.Value, number uint64) {
	if len(r.entries) < ringSize {
		r.entries = append(r.entries, ringEntry{seq, number})
		return
	}
	r.entries[r.oldest] = ringEntry{seq, number}
	r.oldest = (r.oldest + 1) % ringSize
}

func (r *ring) find(seq seqnum.Value) (number uint64, ok bool) {
	for i := range r.entries {
		if r.entries[i].seq == seq {
			return r.entries[i].number, true
		}
	}
	return 0, false
}

// clear empties the ring. It is called when the keys change.
func (r *ring) clear() {
	r.entries = r.entries[:0]
	r.oldest = 0
}

// A scratch holds the buffers and the ticket cache that all connections of a Table share.
type scratch struct {
	inner  []byte // the plaintext of a complete record
	record []byte // a record that was reassembled from two segments, or encrypted only to obtain its tag
	fields []byte // the fields of an item that is being built

	data  []Extent // the application data in the payload that was last re-encrypted
	texts textCache
}

// clear overwrites the buffers that held plaintext.
func (r *scratch) clear() {
	clear(r.inner[:cap(r.inner)])
	clear(r.record[:cap(r.record)])
}

// open decrypts a record, and reports false if that fails or a Sealer could not reproduce it. The plaintext is
// borrowed until the next call.
func (r *scratch) open(k *Keys, record []byte, number uint64) ([]byte, bool) {
	if !k.begins(record) {
		return nil, false
	}
	inner, ok := k.Open(r.inner[:0], record, number)
	if !ok {
		return nil, false
	}
	r.inner = inner
	k.authentic = true
	if k.suite.TLS13 {
		if kind, _ := recordcipher.Content(inner); kind < changeCipherSpec || kind > heartbeat {
			return nil, false // No TLS endpoint would accept this content type.
		}
	}
	return inner, len(inner) <= maxInner
}

// fits reports whether decryption of an incomplete record can start. had bytes of its header were in earlier
// segments, and p holds the next bytes. p must include the explicit nonce, and the Sealer must be able to
// reproduce the record.
func (k *Keys) fits(head [HeadLen]byte, had int, p []byte) bool {
	size := int(binary.BigEndian.Uint16(head[3:])) - k.NonceLen() - k.TagLen()
	return had+len(p) >= HeadLen+k.NonceLen() && size >= 0 && size <= maxInner && k.begins(head[:])
}

// begins reports whether a record has the type and version that a Sealer would write. Other values could
// authenticate too, but no implementation sends them.
func (k *Keys) begins(record []byte) bool {
	if k.suite.TLS13 && record[0] != applicationData {
		return false
	}
	return [3]byte(record) == recordHead(record[0])
}
