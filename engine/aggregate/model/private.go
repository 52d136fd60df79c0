package model

// Private is a model of bodies and numbers that is small enough, 1 kB, for each kind of
// message to have one, so that what one kind teaches changes nothing of what another costs
// (SPEC.md 5.3). It learns which tokens stay and how numbers move, as a Body does, and
// nothing of literal bytes: they cost 8 bits. Its zero value is untaught.
type Private struct {
	fields [256]Bit
	tail   Bit
}

// Code is [Body.Code] under this model. All runs of 12 literal bytes and more are plain.
func (m *Private) Code(c *Coder, dst []byte, e *Edit) ([]byte, error) {
	x := edition{Edit: *e, fields: m.fields[:], tail: &m.tail, c: c}
	return x.code(dst, e)
}

// Column is [Column.Code] under this model, for the k-th of several columns.
func (m *Private) Column(c *Coder, k int, res []int64) {
	if len(res) == 0 {
		return
	}
	t, ctx := table(m.fields[:]), uint32(k+1)*0x85ebca6b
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
