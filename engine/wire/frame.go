package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A Frame is the encoded form of a batch of packets (SPEC.md section 2). In steady traffic, a message to
// 100 subscribers takes about 25 bytes: one for the length, four for the digest, and the control field.
//
// AppendFrame borrows the slices for the call. Those that ParseFrame returns are parts of its input.
type Frame struct {
	Digest   Digest // Digest covers the packets that the frame encodes.
	Control  []byte // Control is the output of a model.Coder.
	Literals []byte // Literals holds the bytes that Control refers to, possibly compressed.
	Coding   Coding // Coding is the compression of Literals. It is ignored if they are empty.
}

// Coding is the zstd level (RFC 8878) of a frame's literals, from 1 to 22, or 0 if they are not
// compressed. The decoder treats all levels alike. The level is sent only for diagnosis.
type Coding uint8

// MaxCoding is the highest zstd level.
const MaxCoding Coding = 22

var (
	// ErrShort reports that the input is a valid prefix of a frame or a hello, and that more bytes are
	// needed. It is never wrapped.
	ErrShort = errors.New("wire: frame incomplete")
	// ErrFrame reports that the input is not a prefix of any valid frame. The lane cannot resynchronise,
	// so the epoch ends.
	ErrFrame = errors.New("wire: malformed frame")
)

// digestLen is the length of the digest in a frame, in bytes.
const digestLen = 4

// MaxFrame is the size limit of a frame in bytes, without its length field. A reader buffers one frame at
// a time, so this bounds the memory that a peer can claim before decoding starts. The decoded packets of a
// frame may be four times as large (see DefaultLimits). If they do not compress that well, the writer ends
// the frame earlier.
const MaxFrame = 1 << 20

// AppendFrame appends f to dst. A frame without literals omits the two fields that locate them, which
// saves two bytes in most frames.
func AppendFrame(dst []byte, f Frame) []byte {
	n := digestLen + len(f.Control)
	var head [binary.MaxVarintLen64]byte
	literals := len(f.Literals) > 0
	if literals {
		k := binary.PutUvarint(head[:], uint64(len(f.Control)))
		n += k + 1 + len(f.Literals)
	}
	dst = binary.AppendUvarint(dst, uint64(n)<<1|uint64(b2i(literals)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(f.Digest))
	if !literals {
		return append(dst, f.Control...)
	}
	dst = binary.AppendUvarint(dst, uint64(len(f.Control)))
	dst = append(dst, byte(f.Coding))
	dst = append(dst, f.Control...)
	return append(dst, f.Literals...)
}

// ParseFrame parses the frame at the start of b and returns its length, including the padding before it.
// The frame's slices are parts of b. The error is ErrShort if b holds only a prefix of a frame, and
// otherwise wraps ErrFrame.
func ParseFrame(b []byte) (f Frame, n int, err error) {
	pad := 0
	for ; len(b) > 0 && b[0] == 0; b = b[1:] {
		pad++
		if pad == MaxPad {
			return Frame{}, 0, fmt.Errorf("%w: %d bytes of padding", ErrFrame, pad)
		}
	}
	v, k := binary.Uvarint(b)
	switch {
	case k == 0 && len(b) < binary.MaxVarintLen64:
		return Frame{}, 0, ErrShort
	case k <= 0 || v>>1 > MaxFrame:
		return Frame{}, 0, fmt.Errorf("%w: length above %d", ErrFrame, MaxFrame)
	case v>>1 < digestLen:
		return Frame{}, 0, fmt.Errorf("%w: %d bytes cannot hold the digest", ErrFrame, v>>1)
	}
	n = k + int(v>>1)
	if len(b) < n {
		return Frame{}, 0, ErrShort
	}
	body := b[k:n]
	f.Digest = Digest(binary.LittleEndian.Uint32(body))
	body = body[digestLen:]
	if v&1 == 0 {
		f.Control = body
		return f, pad + n, nil
	}
	size, k := binary.Uvarint(body)
	// The control field must be followed by the coding byte and at least one literal.
	if k <= 0 || len(body)-k < 2 || size > uint64(len(body)-k-2) {
		return Frame{}, 0, fmt.Errorf("%w: control field longer than the frame", ErrFrame)
	}
	f.Coding = Coding(body[k])
	if f.Coding > MaxCoding {
		return Frame{}, 0, fmt.Errorf("%w: literal coding %d", ErrFrame, f.Coding)
	}
	body = body[k+1:]
	f.Control = body[:size]
	f.Literals = body[size:]
	return f, pad + n, nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Digest is the checksum of one frame's packets (SPEC.md 6.10). It starts at 0. A packet of a known flow
// adds the CRC-32C of all that flow's packets so far. A verbatim packet continues the CRC of the digest
// itself. The digest therefore covers the order within each flow and the position of verbatim packets, but
// not the order between flows.
//
// It detects reordering, and differences between the two ends' compression states. The transport protects
// against all other changes. One wrong frame in 2^32 goes undetected.
type Digest uint32

// Add adds a packet of a known flow. The packet is borrowed for the call. flow is the checksum of that
// flow's earlier packets, or 0 if there are none. Add returns the flow's new checksum.
func (d *Digest) Add(flow uint32, packet []byte) uint32 {
	flow = crc(flow, packet)
	*d += Digest(flow)
	return flow
}

// AddVerbatim adds a packet that belongs to no known flow. The packet is borrowed for the call.
func (d *Digest) AddVerbatim(packet []byte) { *d = Digest(crc(uint32(*d), packet)) }

// crc extends the CRC-32C (RFC 3720 appendix B.4) before with the bytes of b. The initial value is 0.
func crc(before uint32, b []byte) uint32 { return crc32.Update(before, castagnoli, b) }
