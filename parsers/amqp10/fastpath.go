package amqp10

import (
	"encoding/binary"

	"sheaf/parsers"
)

// readFieldsFast is the fast path of readFields, for transfers, dispositions and flows in their usual encoding. b
// ends with the field list. For any other frame it returns false and changes nothing.
func (hdr *header) readFieldsFast(b []byte) bool {
	var p, tag extent
	var n uint32
	at := hdr.fields.off
	switch {
	case hdr.name == Transfer && hdr.fields.count >= 3:
		var id extent
		n, at = quickNumber(b, at, &p)
		if at == 0 {
			return false
		}
		_, at = quickNumber(b, at, &id)
		if at == 0 || at+2 > len(b) || b[at] != codeBinary8 {
			return false
		}
		tag = (extent{at + 2, int(b[at+1])})
		if tag.off+tag.len > len(b) {
			return false
		}
		if tag.len <= parsers.MaxHoleText {
			hdr.tag = tag
		}
		hdr.handle = n
		hdr.linked = true
		hdr.id = id
		return true

	case hdr.name == Disposition && hdr.fields.count >= 3:
		var first, last extent
		if at >= len(b) || (b[at] != codeTrue && b[at] != codeFalse) {
			return false
		}
		_, at = quickNumber(b, at+1, &first)
		if at == 0 || at >= len(b) {
			return false
		}
		if b[at] != codeNull {
			_, at = quickNumber(b, at, &last)
			if at == 0 {
				return false
			}
		}
		hdr.first, hdr.last = first, last
		return true

	case hdr.name == Flow && hdr.fields.count >= 5:
		for range 5 {
			n, at = quickNumber(b, at, &p)
			if at == 0 {
				return false
			}
		}
		hdr.handle = n
		hdr.linked = true
		return true
	}
	return false
}

// quickNumber reads a uint, stores its position in p, and returns its value and end. end is 0 if b[at:] does not
// start with a complete uint.
func quickNumber(b []byte, at int, p *extent) (n uint32, end int) {
	if at >= len(b) {
		return 0, 0
	}
	switch c := b[at]; {
	case c == codeUint0:
		*p = extent{at + 1, 0}
		return 0, at + 1
	case c == codeUint8 && at+2 <= len(b):
		*p = extent{at + 1, 1}
		return uint32(b[at+1]), at + 2
	case c == codeUint32 && at+5 <= len(b):
		*p = extent{at + 1, 4}
		return binary.BigEndian.Uint32(b[at+1:]), at + 5
	}
	return 0, 0
}
