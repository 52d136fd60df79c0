package transfer

import (
	"encoding/binary"
	"errors"
	"time"

	"sheaf/tunnel/internal/datagram"
	"sheaf/tunnel/internal/socket"
)

// ErrProtocol reports a record that no correct peer sends.
var ErrProtocol = errors.New("invalid record on the lane's stream")

const (
	// A datagram starts with firstType, plus receiptBit if it is a receipt, plus the lane's class.
	// The lowest three bytes of its number follow.
	firstType  = 0x28
	receiptBit = 2
	classBit   = 1
	headerLen  = 4
	// overhead is what a datagram adds to its payload.
	overhead = headerLen + datagram.TagLen
	maxChunk = socket.MaxPayload - overhead

	// The credit grows from minCredit to maxCredit, like that of a QUIC stream.
	minCredit, maxCredit = 512 << 10, 4 << 20
	// maxOffset keeps sums of offsets and lengths from overflowing.
	maxOffset = 1 << 60
)

// Lane returns the class of the lane that a datagram belongs to. It reports false if the datagram
// is neither a chunk nor a receipt.
func Lane(packet []byte) (class uint8, ok bool) {
	return packet[0] & classBit, packet[0]&^(receiptBit|classBit) == firstType
}

func appendHeader(dst []byte, typ byte, number int64) []byte {
	return append(dst, typ, byte(number>>16), byte(number>>8), byte(number))
}

// parseNumber returns the number closest to near that matches a header. It may be negative.
func parseNumber(header []byte, near int64) int64 {
	low := binary.BigEndian.Uint32(header) << 8
	return near + int64(int32(low-uint32(near)<<8)>>8)
}

// creditLimit returns the flow-control limit, as a stream offset, for a reader
// that has consumed read bytes.
func creditLimit(read int64) int64 { return read + min(minCredit+read/2, maxCredit) }

// A span is the bytes from one offset up to another.
type span struct{ from, to int64 }

func (s span) len() int { return int(s.to - s.from) }

// A record is a header on the QUIC stream that gives the offset and length of
// the bytes after it.
type record struct {
	span
	repair bool // The record replaces chunks, and is answered with a receipt.
}

const (
	placedRecord    = 0
	longRecord      = 255
	maxRecordHeader = 1 + 2*binary.MaxVarintLen64
)

// appendRecord appends a header. The cursor is the end of the last record that
// was not a repair.
func appendRecord(dst []byte, r record, cursor int64) []byte {
	n := uint64(r.len())
	switch {
	case r.repair:
		return binary.AppendUvarint(binary.AppendUvarint(append(dst, placedRecord), uint64(r.from)), n<<1|1)
	case r.from != cursor:
		return binary.AppendUvarint(binary.AppendUvarint(append(dst, placedRecord), uint64(r.from)), n<<1)
	case n >= longRecord:
		return binary.AppendUvarint(append(dst, longRecord), n)
	}
	return append(dst, byte(n))
}

// parseRecord parses the header at the start of b, which is not empty. It returns a length of 0 if
// the header is incomplete.
func parseRecord(b []byte, cursor int64) (r record, n int, err error) {
	in := fields{rest: b[1:]}
	from := cursor
	length := int64(b[0])
	switch b[0] {
	case placedRecord:
		from = in.next()
		length = in.next()
		r.repair = length&1 != 0
		length = length >> 1
	case longRecord:
		length = in.next()
	}
	switch {
	case in.invalid, in.short && len(b) >= maxRecordHeader, !in.short && length == 0:
		return record{}, 0, ErrProtocol
	case in.short:
		return record{}, 0, nil
	}
	r.span = span{from, from + length}
	return r, len(b) - len(in.rest), nil
}

// fields reads unsigned varints, and remembers whether one was incomplete or too large.
type fields struct {
	rest           []byte
	short, invalid bool
}

func (f *fields) next() int64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 || v > maxOffset {
		f.short = f.short || n == 0
		f.invalid = f.invalid || n != 0
		return 0
	}
	f.rest = f.rest[n:]
	return int64(v)
}

// A receipt is a selective acknowledgement, which also carries flow-control
// credit.
type receipt struct {
	read   int64 // The application has read this many bytes.
	probed bool  // A repair has arrived on the stream since the last receipt.
	// clock is the reader's time in units of clockUnit. It wraps around.
	clock uint16
	// newest is the offset of the chunk that arrived last, and delay is how long ago that was.
	newest int64
	delay  time.Duration
	// held lists the spans beyond read that have arrived, in ascending order.
	held []span
}

const (
	clockUnit = time.Millisecond
	delayUnit = 64 * time.Microsecond
	// maxReported is how many spans fit into a receipt, at two varints of four bytes each.
	maxReported = 128
)

func appendReceipt(dst []byte, r receipt) []byte {
	dst = binary.BigEndian.AppendUint16(dst, r.clock)
	delay := uint64(r.delay/delayUnit) << 1
	if r.probed {
		delay |= 1
	}
	end := r.read
	if len(r.held) > 0 {
		end = r.held[len(r.held)-1].to
	}
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, delay), uint64(r.read))
	dst = binary.AppendUvarint(dst, uint64(max(end-r.newest, 0)))
	end = r.read
	for _, s := range r.held {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(s.from-end)), uint64(s.len()))
		end = s.to
	}
	return dst
}

// parseReceipt parses a whole payload. It reuses the array of held.
func parseReceipt(b []byte, held []span) (r receipt, ok bool) {
	if len(b) < 2 {
		return r, false
	}
	in := fields{rest: b[2:]}
	delay := in.next()
	read := in.next()
	back := in.next()
	r = receipt{
		read: read, probed: delay&1 != 0, clock: binary.BigEndian.Uint16(b),
		delay: time.Duration(min(delay>>1, int64(time.Hour/delayUnit))) * delayUnit, held: held[:0],
	}
	end := read
	for len(in.rest) > 0 && !in.short && !in.invalid && end <= maxOffset {
		from := end + in.next()
		end = from + in.next()
		r.held = append(r.held, span{from, end})
	}
	r.newest = end - back
	return r, !in.short && !in.invalid && end <= maxOffset
}
