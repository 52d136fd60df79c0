package model

import "errors"

// Body codes a message body as an edit of an earlier one, its base (SPEC.md section 5). Unchanged tokens cost
// almost nothing, and numbers are coded as differences. New bytes go through the Text model, or are sent
// uncompressed ("plain") if they look random. The zero value is untrained.
//
// For example, a sensor sends these 69 bytes every half second, and each body is the base of the next:
//
//	{"sensor":"boiler-7","n":4711,"state":"running","time":1717171717123}
//
// The first body has no base and costs 61 bytes. If the counter rises by 1 and the time follows the clock, the
// first edit costs 42 bits, the tenth 1.7 and the hundredth 0.17. After that, a time that is off by a millisecond
// costs 12 bits, and another word in place of "running" costs 72. TestBodyCost measures these figures.
type Body struct {
	text     Text
	tail     Bit    // whether the body ends where its base does
	plain    [2]Bit // whether new bytes are sent uncompressed, indexed by wasPlain
	wasPlain bool
}

// An Edit holds the arguments of Body.Code. Everything in it is borrowed for the call.
type Edit struct {
	Base    []byte // the body to start from; empty if there is no similar one
	Body    []byte // writer only: the body to code
	Plan    *Plan  // writer only: the plan that was made for Base and Body
	Elapsed int64  // the age of Base in milliseconds, by which timestamps in it are advanced
	Limit   int    // reader only: the most bytes that may be appended

	// If Split is not 0, a writer's Code sets SplitCost to the bits spent on Body[:Split], which is typically the
	// topic before the payload. A reader ignores both.
	Split     int
	SplitCost float64
}

// ErrBody means that an edit does not fit its base or exceeds its limit. Either the frame is malformed or the
// states of the two ends have diverged.
var ErrBody = errors.New("model: body exceeds its limits")

// MaxLiterals is the most new bytes of one body that a writer should code with the Text model. Longer runs are
// better left to zstd, which takes a hundredth of the time. For bodies of up to 2 kB
// (testdata/recorded/mqtt-mixed-50x20), a value of 256 makes frames 11 % longer, and 1024 or more makes them 0.5 %
// shorter.
const MaxLiterals = 512

// advance predicts the current value of a number that was n, elapsed milliseconds ago.
func advance(n number, elapsed int64) int64 {
	if n.frac != 0 || n.padded {
		return n.value
	}
	// From 2001 to 2286, Unix time has 10 digits in seconds, 13 in milliseconds and 16 in microseconds. Other
	// numbers of those lengths get a steady prediction error, which the models learn.
	switch n.digits {
	case 10:
		return n.value + elapsed/1000
	case 13:
		return n.value + elapsed
	case 16:
		return n.value + elapsed*1000
	}
	return n.value
}

// Code codes a body as an edit of its base. A reading Coder appends the body to dst. A writing Coder needs e.Plan,
// and returns dst unchanged. Uncompressed bytes are stored in the Coder's Literals. The error is ErrBody if the
// frame is malformed.
func (m *Body) Code(c *Coder, dst []byte, e *Edit) ([]byte, error) {
	x := editCoder{Edit: *e, m: m, fields: m.text.fields[:], tail: &m.tail, c: c}
	return x.code(dst, e)
}

// code implements Body.Code and Private.Code with the models in x.
func (x *editCoder) code(dst []byte, e *Edit) ([]byte, error) {
	c := x.c
	x.out = dst
	x.start = len(dst)
	if !c.reading {
		x.ops = e.Plan.edits(e.Base, e.Body)
		x.out = e.Body[:0]
		x.start = 0
	}
	begin := 0.0
	split := 0
	e.SplitCost = 0
	if !c.reading && e.Split > 0 {
		begin = c.Cost()
		split = e.Split
	}
	for {
		if split > 0 && len(x.out) >= split {
			e.SplitCost = c.Cost() - begin
			split = 0
		}
		op, t := x.next()
		if op.kind == editEnd {
			break
		}
		ok := true
		switch op.kind {
		case editSame: // This common case is inlined, because a call costs the reader 5 %.
			text := e.Base[t.at : t.at+t.n]
			if ok = x.room(t.n); ok && c.reading {
				x.out = append(x.out, text...)
			} else if ok {
				x.out = e.Body[:len(x.out)+t.n]
			}
			x.ctx.pass(t.kind, text)
		case editNumber:
			ok = x.number(t)
		case editReplace, editInsert:
			ok = x.literal(op, t)
		}
		if !ok {
			return dst, ErrBody
		}
		if op.kind != editInsert {
			x.at += t.n
		}
	}
	if c.reading {
		return x.out, nil
	}
	return dst, nil
}

// An editCoder holds the state of one body while it is being coded.
type editCoder struct {
	Edit         // a copy, because a pointer would move the caller's Edit to the heap
	m      *Body // the model for new bytes; nil if they are not modelled
	fields table
	tail   *Bit
	c      *Coder
	out    []byte // the body so far: appended to dst (reader), or a prefix of Body (writer)
	start  int    // the offset in out at which the body starts
	at     int    // bytes of the base consumed so far
	ops    []edit // writer only: the remaining edits
	ctx    bodyContext
}

// next codes the kind of the next edit, and returns it with the token of the base to which it applies.
func (x *editCoder) next() (op edit, t token) {
	op.kind = editEnd // A plan omits the final editEnd if it consumes the whole base.
	if len(x.ops) > 0 {
		op = x.ops[0]
		x.ops = x.ops[1:]
	}
	t.at = x.at
	if x.at == len(x.Base) {
		if !x.c.Bool(x.tail, op.kind == editEnd) {
			op.kind = editInsert
		} else {
			op.kind = editEnd
		}
		return op, t
	}
	t.kind, t.n = nextToken(x.Base, x.at)
	x.ctx.at = x.at
	h := x.ctx.hash(t.kind)
	if x.c.Bool(x.fields.at(h), op.kind == editSame) {
		op.kind = editSame
	} else {
		op.kind = x.fields.codeKind(x.c, h+uint32(x.ctx.last), op.kind)
	}
	x.ctx.last = op.kind
	return op, t
}

// room reports whether n more bytes fit within the reader's limit.
func (x *editCoder) room(n int) bool { return !x.c.reading || n <= x.Limit-(len(x.out)-x.start) }

// number codes the number that replaces the base's token t, as a difference from its prediction.
func (x *editCoder) number(t token) bool {
	if t.kind != tokenNumber {
		return false
	}
	was := parseNumber(x.Base[t.at : t.at+t.n])
	expect := advance(was, x.Elapsed)
	h := x.ctx.hash(t.kind) + 0x1000193
	before := len(x.out)
	if x.c.reading {
		now := expect + x.fields.difference(x.c, h, 0)
		if now < 0 {
			return false
		}
		x.out = appendLike(x.out, now, was)
		if !x.room(0) {
			return false
		}
	} else {
		_, n := nextToken(x.Body, before)
		x.out = x.Body[:before+n]
		x.fields.difference(x.c, h, parseNumber(x.out[before:]).value-expect)
	}
	x.ctx.pass(t.kind, x.out[before:])
	return true
}

// literal codes new bytes that are inserted before the base's token or replace it.
func (x *editCoder) literal(op edit, t token) bool {
	h := x.ctx.hash(t.kind) + uint32(op.kind)<<8
	n := int(x.fields.number(x.c, h, uint64(op.n)))
	// Empty insertions make no progress, so they could repeat forever.
	emptyInsertion := x.c.reading && n == 0 && op.kind == editInsert
	overflowed := x.c.reading && n < 0
	if overflowed || !x.room(n) || emptyInsertion {
		return false
	}
	before := len(x.out)
	var lit []byte
	if !x.c.reading {
		lit = x.Body[before : before+n]
	}
	if n >= minNoise && (x.m == nil || x.m.isPlain(x.c, lit)) {
		var ok bool
		if lit, ok = x.c.Literal(lit, n); !ok {
			return false
		}
		if x.c.reading {
			x.out = append(x.out, lit...)
		}
	} else if x.m == nil {
		x.bits(lit, n)
	} else {
		x.text(h, lit, n)
	}
	if !x.c.reading {
		x.out = x.Body[:before+n]
	}
	x.ctx.passAll(x.out[before:])
	return true
}

// bits codes n bytes at 8 bits each. lit holds them in the writer.
func (x *editCoder) bits(lit []byte, n int) {
	for k := range n {
		if x.c.reading {
			x.out = append(x.out, byte(x.c.Bits(0, 8)))
		} else {
			x.c.Bits(uint64(lit[k]), 8)
		}
	}
}

// text codes n bytes with the Text model. lit holds them in the writer.
func (x *editCoder) text(h uint32, lit []byte, n int) {
	h += uint32(n) * 0x85ebca6b
	var last [3]byte // the preceding bytes, newest first
	body := x.out[x.start:]
	for k := range min(len(last), len(body)) {
		last[k] = body[len(body)-1-k]
	}
	for k := range n {
		var b byte
		if !x.c.reading {
			b = lit[k]
		}
		o1 := uint32(last[0]) + 1
		o2 := o1 | uint32(last[1])<<9
		b = x.m.text.Byte(x.c, min(int(kindOf[last[0]])+1, textSets-1), [3]uint32{
			h,
			o2 * 0x9e3779b1,
			(o2 | uint32(last[2])<<20) * 0x2c1b3c6d,
		}, b)
		if x.c.reading {
			x.out = append(x.out, b)
		}
		h = (h + uint32(b) + 1) * 0x01000193
		last = [3]byte{b, last[0], last[1]}
	}
}

// isPlain codes whether a run of new bytes is sent uncompressed. lit holds them in the writer.
func (m *Body) isPlain(c *Coder, lit []byte) bool {
	m.wasPlain = c.Bool(&m.plain[b2i(m.wasPlain)], !c.reading && Noise(lit))
	return m.wasPlain
}

// codeKind codes one of the five edit kinds other than editSame, in the context ctx.
func (t table) codeKind(c *Coder, ctx uint32, kind editKind) editKind {
	ctx *= 0x2c1b3c6d
	v := int(kind) - 1
	node := uint32(1)
	for i := 2; i >= 0; i-- {
		node = node<<1 | uint32(c.Bit(t.at(ctx+node), v>>i&1))
	}
	return min(editKind(node-8)+1, editEnd) // Three bits can exceed the five kinds.
}

// difference codes a signed number in the context ctx.
func (t table) difference(c *Coder, ctx uint32, v int64) int64 {
	mag := t.number(c, ctx, magnitude(v))
	if mag == 0 {
		return 0
	}
	if c.Bool(t.at(ctx^0x7feb352d+uint32(min(mag, 15))), v < 0) {
		return -int64(mag)
	}
	return int64(mag)
}

// A bodyContext identifies a field within a body, by the last word and the number of tokens since. If the last
// word is far back, it uses the offset in the base instead. In {"t":21.5,"n":99}, the 99 is identified as two
// tokens past "n". The statistics of a field therefore stay with it when earlier fields change length.
type bodyContext struct {
	word  uint32   // hash of the last word
	since uint32   // tokens since that word
	at    int      // offset in the base
	last  editKind // the last edit
}

// hash returns the model context for a token of the given kind at the current position.
func (x *bodyContext) hash(kind tokenKind) uint32 {
	h := x.word + x.since*0x45d9f3b
	if x.since > 15 {
		h = uint32(x.at) * 0x45d9f3b
	}
	return (h ^ uint32(kind)<<3) * 0x01000193
}

// pass advances the context past a token. Words are hashed with FNV-1a.
func (x *bodyContext) pass(kind tokenKind, text []byte) {
	if kind != tokenWord {
		x.since++
		return
	}
	h := uint32(2166136261)
	for _, b := range text {
		h = (h ^ uint32(b)) * 16777619
	}
	x.word = h
	x.since = 0
}

// passAll advances the context past all tokens in b.
func (x *bodyContext) passAll(b []byte) {
	for len(b) > 0 {
		kind, n := nextToken(b, 0)
		x.pass(kind, b[:n])
		b = b[n:]
	}
}
