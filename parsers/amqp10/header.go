package amqp10

import (
	"encoding/binary"

	"sheaf/parsers"
)

const (
	frameHeaderLen = 8 // size, data offset, type, channel

	// The types of frames (2.3.1, 5.3.1).
	typeAMQP = 0
	typeSASL = 1

	// The protocol header (2.2, 5.2.1, 5.3.2) is "AMQP", a protocol ID for AMQP, TLS or SASL, and the version.
	preamble      = "AMQP"
	version       = "\x01\x00\x00"
	preambleLen   = len(preamble) + 1 + len(version)
	protocolAMQP  = 0
	protocolTLS   = 2
	protocolSASL  = 3
	preambleStart = 'A'

	// maxFrame is the largest accepted frame.
	maxFrame = 256 << 20

	// maxHeader is the number of bytes at the start of a frame that the scanner examines.
	maxHeader = 1024

	// maxOffset is the largest data offset at which the performative is still parsed. No known implementation
	// sends an extended header.
	maxOffset = 64
)

// An extent is the position of a field. Offsets are from the frame's first byte.
type extent struct{ off, len int }

func (p extent) of(b []byte) []byte { return b[p.off : p.off+p.len] }

// A header holds the fields at the start of a frame.
type header struct {
	name     Name
	preamble bool
	sasl     bool
	channel  uint16
	size     int // bytes of the whole frame
	body     int // offset of what follows the performative

	linked  bool // the frame names a link by its handle
	handle  uint32
	address extent // the link's address in an attach; zero if it has none
	other   extent // the address of the link's other end, if both ends have one

	// lacksTarget is set in a sender's attach whose target has no address.
	lacksTarget bool

	id    extent // the delivery-id of a transfer
	tag   extent // the delivery-tag of a transfer
	first extent // first and last are the delivery-id range of a disposition.
	last  extent

	fields value // the list of fields
}

// parseHeader parses the start of a frame into hdr, which must be zero. It returns short if it needs more bytes;
// maxHeader bytes or the whole frame are always enough. Further bytes never change the result.
func parseHeader(b []byte, hdr *header) fault {
	if len(b) == 0 {
		return short
	}
	if b[0] == preambleStart {
		return hdr.readPreamble(b)
	}
	if b[0] > maxFrame>>24 {
		return faultSize
	}
	if len(b) < frameHeaderLen {
		return short
	}
	size := binary.BigEndian.Uint32(b)
	if size < frameHeaderLen || size > maxFrame {
		return faultSize
	}
	hdr.size = int(size)
	hdr.body = hdr.size
	at := int(b[4]) * 4
	switch {
	case at < frameHeaderLen || at > hdr.size:
		return faultOffset
	case b[5] > typeSASL:
		return faultType
	}
	hdr.sasl = b[5] == typeSASL
	hdr.channel = binary.BigEndian.Uint16(b[6:])
	if at == hdr.size {
		hdr.name = Empty
		if hdr.sasl {
			return faultEmpty
		}
		return ok
	}
	hdr.name = Performative
	if at > maxOffset {
		return ok
	}
	b = b[:min(len(b), hdr.size, maxHeader)]
	if at >= len(b) {
		return short
	}
	if b[at] != codeDescribed {
		return faultDescriptor
	}
	at, bad := hdr.descriptor(b, at+1)
	if bad != ok || at == 0 {
		return bad
	}
	bad = readPlainValue(b, at, hdr.size, &hdr.fields)
	if bad != ok {
		return bad
	}
	if !hdr.fields.isList() {
		return faultList
	}
	hdr.body = hdr.fields.end
	if hdr.name != Transfer && hdr.body != hdr.size {
		return faultTooLong // only a transfer has a payload
	}
	if hdr.name != Performative && hdr.fields.count > len(performatives[hdr.name].fields) {
		return faultFields
	}
	return hdr.readFields(b)
}

// descriptor reads a performative's descriptor and returns its end. It returns 0 for a symbolic descriptor, which
// might extend past the examined bytes.
func (hdr *header) descriptor(b []byte, at int) (end int, bad fault) {
	if at+2 <= len(b) && b[at] == codeUlong8 { // the common case
		hdr.name = performative(uint64(b[at+1]), hdr.sasl)
		return at + 2, ok
	}
	var v value
	if bad := readPlainValue(b, at, hdr.size, &v); bad != ok {
		return 0, bad
	}
	switch v.code {
	case codeUlong8, codeUlong64:
		if v.end > len(b) {
			return 0, short
		}
		n := uint64(0)
		for _, c := range v.of(b) {
			n = n<<8 | uint64(c)
		}
		hdr.name = performative(n, hdr.sasl)
	case codeUlong0:
	case codeSymbol8, codeSymbol32:
		return 0, ok
	default:
		return 0, faultDescriptor
	}
	return v.end, ok
}

func (hdr *header) readPreamble(b []byte) fault {
	hdr.name = ProtocolHeader
	hdr.preamble = true
	hdr.size = preambleLen
	hdr.body = hdr.size
	n := min(len(b), len(preamble))
	switch {
	case string(b[:n]) != preamble[:n]:
		return faultPreamble
	case len(b) <= n:
		return short
	}
	switch b[n] {
	case protocolAMQP, protocolTLS, protocolSASL:
	default:
		return faultPreamble
	}
	b = b[n+1:]
	n = min(len(b), len(version))
	switch {
	case string(b[:n]) != version[:n]:
		return faultPreamble
	case n < len(version):
		return short
	}
	return ok
}

// readFields extracts the performative's link handle, address and delivery identifiers.
func (hdr *header) readFields(b []byte) fault {
	if end := hdr.fields.off + hdr.fields.len; end <= len(b) && hdr.readFieldsFast(b[:end]) {
		return ok
	}
	return hdr.readFieldsSlow(b)
}

func (hdr *header) readFieldsSlow(b []byte) fault {
	w := walk{b: b, at: hdr.fields.off, limit: hdr.fields.off + hdr.fields.len, left: hdr.fields.count}
	switch hdr.name {
	case Attach:
		if bad := hdr.attach(&w); bad != short || len(b) < maxHeader {
			return bad
		}
		return ok // The address is beyond the first maxHeader bytes.
	case Transfer:
		hdr.takeHandle(&w)
		w.number(&hdr.id)
		if v := w.next(); w.bad == ok && v.code != codeNull {
			if !v.isBinary() {
				return faultField
			}
			if v.len <= parsers.MaxHoleText {
				w.need(v)
				hdr.tag = extent{v.off, v.len}
			}
		}
	case Flow:
		for range 4 {
			w.next()
		}
		hdr.takeHandle(&w)
		if w.bad == ok && !hdr.linked {
			return ok // A flow without a handle applies to the whole session.
		}
	case Detach:
		hdr.takeHandle(&w)
	case Disposition:
		w.next()
		if n := w.number(&hdr.first); w.bad == ok && n.code == codeNull {
			return faultFields
		}
		w.number(&hdr.last)
	default:
		return ok
	}
	if w.bad == ok && hdr.name != Disposition && !hdr.linked {
		return faultFields // the handle is mandatory
	}
	return w.bad
}

// attach looks for a link's handle and its address (2.7.3).
func (hdr *header) attach(w *walk) fault {
	if name := w.next(); w.bad == ok && !name.isText() {
		return faultField
	}
	hdr.takeHandle(w)
	role := w.next()
	w.need(role)
	for range 2 {
		w.next()
	}
	source, target := w.terminus(), w.terminus()
	if w.bad != ok {
		return w.bad
	}
	if !hdr.linked {
		return faultFields
	}
	receiver, _ := role.uint(w.b)
	if receiver != 0 {
		source, target = target, source
	}
	if target.len == 0 {
		hdr.address = source
		hdr.lacksTarget = receiver == 0
		return ok
	}
	hdr.address = target
	hdr.other = source
	return ok
}

func (hdr *header) takeHandle(w *walk) {
	v := w.next()
	w.need(v)
	if w.bad != ok || v.code == codeNull {
		return
	}
	hdr.handle, hdr.linked = v.uint(w.b)
	if !hdr.linked {
		w.bad = faultField
	}
}

// A walk iterates over the elements of a list. It stops advancing after the first error.
type walk struct {
	b     []byte
	at    int
	limit int // where the list ends
	left  int // elements that remain
	bad   fault
}

// next returns the next element. Omitted trailing elements are null (1.4).
func (w *walk) next() (v value) {
	v.code = codeNull
	if w.bad != ok || w.left == 0 {
		return v
	}
	w.left--
	if w.at < min(len(w.b), w.limit) { // the fast path for fixed-width values
		if n := int(fixedWidth[w.b[w.at]>>4]); n > 0 && w.at+n <= w.limit {
			v = value{code: w.b[w.at], off: w.at + 1, len: n - 1, end: w.at + n}
			w.at += n
			return v
		}
	}
	w.bad = readValue(w.b, w.at, w.limit, &v)
	if w.bad != ok {
		return value{code: codeNull}
	}
	w.at = v.end
	return v
}

// need sets the error to short unless all data of v is in the buffer.
func (w *walk) need(v value) {
	if w.bad == ok && v.end > len(w.b) {
		w.bad = short
	}
}

// number returns the next element, which must be an unsigned integer or null, and stores an integer's position in
// p.
func (w *walk) number(p *extent) value {
	v := w.next()
	w.need(v)
	if w.bad != ok || v.code == codeNull {
		return v
	}
	if _, found := v.uint(w.b); !found {
		w.bad = faultField
		return v
	}
	*p = extent{v.off, v.len}
	return v
}

// terminus reads the next element as a source or target (3.5.3, 3.5.4). It returns the position of its address, or
// zero if it has none.
func (w *walk) terminus() (address extent) {
	v := w.next()
	if w.bad != ok || !v.isList() || v.count == 0 {
		return address
	}
	var a value
	w.bad = readValue(w.b, v.off, v.off+v.len, &a)
	if w.bad == ok && a.isText() {
		w.need(a)
		address = extent{a.off, a.len}
	}
	return address
}
