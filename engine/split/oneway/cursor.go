package oneway

// A cursor reads the fields of a head. Beyond the last byte it returns zeros, and remembers that.
type cursor struct {
	rest    []byte // rest is borrowed from the head.
	isShort bool
}

// newCursor returns a cursor at the start of a unit, which does not read beyond the unit's size.
func newCursor(head []byte, size int64) cursor {
	return cursor{rest: head[:min(int64(len(head)), size)]}
}

func (c *cursor) take(n uint64) []byte {
	if n > uint64(len(c.rest)) {
		c.rest = nil
		c.isShort = true
		return nil
	}
	b := c.rest[:n]
	c.rest = c.rest[n:]
	return b
}

// number reads an unsigned integer of up to eight bytes, in network byte order.
func (c *cursor) number(size uint64) (n uint64) {
	for _, digit := range c.take(size) {
		n = n<<8 | uint64(digit)
	}
	return n
}

// sized reads bytes that follow their length, which has the given size.
func (c *cursor) sized(lengthSize uint64) []byte { return c.take(c.number(lengthSize)) }

// cutShort describes a unit whose fields go beyond its head. If the head is the whole unit, that is malformed.
func cutShort(head []byte, size int64) unit {
	if int64(len(head)) < size {
		return unit{}
	}
	return unit{kind: unreadable}
}
