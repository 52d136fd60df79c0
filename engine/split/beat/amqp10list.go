package beat

import "encoding/binary"

// These are format codes of AMQP 1.0 (section 1.6).
const (
	codeDescribed = 0x00
	codeNull      = 0x40
	codeTrue      = 0x41
	codeFalse     = 0x42
	codeUint0     = 0x43
	codeSmallUint = 0x52
	codeBoolean   = 0x56
	codeUint      = 0x70
	codeList8     = 0xc0
	codeList32    = 0xd0
)

// An amqp10List reads the fields of a performative in order.
type amqp10List struct {
	rest  []byte // rest is borrowed. It begins with the next field, and may end before the list does.
	count uint32 // count is the number of fields that are left.
	// hasFailed is set once a field is cut off or has the wrong type. All further fields then read as null.
	hasFailed bool
}

// newAMQP10List returns the list at the start of b, which it borrows.
func newAMQP10List(b []byte) amqp10List {
	switch {
	case len(b) >= 3 && b[0] == codeList8:
		return amqp10List{rest: b[3:], count: uint32(b[2])}
	case len(b) >= 9 && b[0] == codeList32:
		return amqp10List{rest: b[9:], count: binary.BigEndian.Uint32(b[5:])}
	}
	return amqp10List{hasFailed: true}
}

// next returns the next field's format code and its other bytes. A list may leave out the null fields at its end.
func (l *amqp10List) next() (code byte, value []byte) {
	if l.count == 0 || l.hasFailed {
		return codeNull, nil
	}
	n, ok := amqp10ValueLen(l.rest)
	if !ok {
		l.hasFailed = true
		return codeNull, nil
	}

	field := l.rest[:n]
	l.rest = l.rest[n:]
	l.count--
	return field[0], field[1:]
}

func (l *amqp10List) skip(fields int) {
	for range fields {
		l.next()
	}
}

// readUint reads a mandatory uint.
func (l *amqp10List) readUint() uint32 {
	switch code, value := l.next(); code {
	case codeUint0:
		return 0
	case codeSmallUint:
		return uint32(value[0])
	case codeUint:
		return binary.BigEndian.Uint32(value)
	}
	l.hasFailed = true
	return 0
}

// readBool reads a boolean whose default is false.
func (l *amqp10List) readBool() bool {
	switch code, value := l.next(); code {
	case codeNull, codeFalse:
		return false
	case codeTrue:
		return true
	case codeBoolean:
		return value[0] != 0
	}
	l.hasFailed = true
	return false
}

// amqp10ValueLen returns the length of the value at the start of b, and reports whether b has all of it. The upper half
// of a format code gives the width of the value, or that of its size (section 1.2).
func amqp10ValueLen(b []byte) (n int, ok bool) {
	for values := 1; values > 0; values-- {
		if n >= len(b) {
			return 0, false
		}
		code, rest := b[n], b[n+1:]

		var width uint64
		switch category := code >> 4; {
		case code == codeDescribed: // A descriptor and a value follow.
			values += 2
		case category < 4:
			return 0, false
		case category < 0xa:
			width = 1 << (category - 4) / 2
		case category%2 == 0 && len(rest) >= 1:
			width = 1 + uint64(rest[0])
		case category%2 == 1 && len(rest) >= 4:
			width = 4 + uint64(binary.BigEndian.Uint32(rest))
		default:
			return 0, false
		}
		if width > uint64(len(rest)) {
			return 0, false
		}
		n += 1 + int(width)
	}
	return n, true
}
