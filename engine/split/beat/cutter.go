package beat

// A cutter finds the units of one layer in one direction. Its results do not depend on how the bytes are split.
type cutter struct {
	isClient bool
	layer    layer
	// opening has the first bytes until they have shown the dialect. dialect and scanner are nil until then.
	opening string
	dialect *dialect
	scanner scanner

	part     part // part is the scanner's last result. Its skip counts down.
	isInside bool // isInside is set if a unit has begun, and has not ended.
	// isMidMessage is that of the last complete unit.
	isMidMessage bool
	// announcesBeats and ignoresPongs are set for good by a part that has them.
	announcesBeats, ignoresPongs bool
}

func (c *cutter) isLost() bool { return c.part.kind == last }

// lose stops following the layer.
func (c *cutter) lose() {
	c.scanner = nil
	c.part = part{kind: last}
	c.isInside = true
}

// advance consumes some bytes of b that belong to the current unit, and returns their number. If they end the unit,
// it also returns the unit's last part.
func (c *cutter) advance(b []byte) (n int, done part) {
	if c.isLost() {
		return len(b), c.part
	}
	c.isInside = true
	if c.dialect == nil {
		return 1, c.open(b[0])
	}

	if c.part.skip == 0 {
		n, c.part = c.scanner.scan(b)
		c.announcesBeats = c.announcesBeats || c.part.announcesBeats
		c.ignoresPongs = c.ignoresPongs || c.part.ignoresPongs
	}
	skipped := min(c.part.skip, int64(len(b)-n))
	c.part.skip -= skipped
	n += int(skipped)
	switch {
	case c.isLost():
		c.lose()
		return n, c.part
	case c.part.skip > 0, c.part.kind == incomplete:
		return n, part{}
	}

	done = c.part
	c.part = part{}
	c.isInside = false
	c.isMidMessage = done.isMidMessage
	return n, done
}

// open takes one of the first bytes. Once they show the dialect, its scanner reads them. No unit is shorter than they are.
func (c *cutter) open(b byte) (done part) {
	c.opening += string([]byte{b})
	d, mayFollow := detect(c.opening, c.isClient, c.layer)
	if !mayFollow {
		c.lose()
	}
	if d == nil {
		return c.part
	}

	c.dialect = d
	c.scanner = d.newScanner()
	for rest := []byte(c.opening); len(rest) > 0; {
		var n int
		n, done = c.advance(rest)
		rest = rest[n:]
	}
	return done
}
