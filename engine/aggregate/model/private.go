package model

// Private is a model for bodies and numbers that takes only 1 kB, so that each kind of message can have its own
// (SPEC.md 5.3). The contents of one kind then cannot affect the compressed size of another. Like Body, it learns
// which tokens stay the same and how numbers change. It does not model new bytes, which cost 8 bits each. The zero
// value is untrained.
type Private struct {
	fields [256]Bit
	tail   Bit
}

// Code is like [Body.Code], but always sends runs of 12 or more new bytes uncompressed.
func (m *Private) Code(c *Coder, dst []byte, e *Edit) ([]byte, error) {
	x := editCoder{Edit: *e, fields: m.fields[:], tail: &m.tail, c: c}
	return x.code(dst, e)
}

// Column is like [Column.Code]. k selects one of several independent columns.
func (m *Private) Column(c *Coder, k int, res []int64) {
	if len(res) == 0 {
		return
	}
	t := table(m.fields[:])
	ctx := uint32(k+1) * 0x85ebca6b
	res[0] = t.difference(c, ctx, res[0])
	same := true
	for _, r := range res {
		same = same && r == res[0]
	}
	same = len(res) == 1 || c.Bool(t.at(ctx+1), same)
	for i := 1; i < len(res); i++ {
		if same || c.Bool(t.at(ctx+2), res[i] == res[i-1]) {
			res[i] = res[i-1]
		} else {
			res[i] = t.difference(c, ctx, res[i])
		}
	}
}
