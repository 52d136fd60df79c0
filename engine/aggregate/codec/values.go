package codec

import (
	"bytes"
	"slices"

	"sheaf/parsers"
)

// codeValues codes what fills the holes: each flow has counters, and texts that
// are the same again.
func (x *codec) codeValues(g *Group) error {
	if x.private && g.Flags&parsers.FlagSYN != 0 {
		for i := range g.Members {
			g.Members[i].context.forgetValues()
		}
	}
	if g.holes == 0 {
		return nil
	}
	n := len(g.Members) * g.holes
	if n > MaxValues {
		return invalid("too many holes")
	}
	x.coder.Work += n
	if x.coder.Reading() {
		g.Values = slices.Grow(g.Values[:0], n)[:n]
	}
	k := 0
	for s := range g.Spans {
		p := x.privateOf(&g.Spans[s])
		for _, h := range g.Spans[s].Holes {
			if h.kind == parsers.HoleText {
				if err := x.codeTexts(g, p, h, k); err != nil {
					return err
				}
			} else {
				x.codeNumbers(g, p, h, k)
			}
			k++
		}
	}
	return nil
}

// codeNumbers codes the numbers that fill the k-th hole of each member: the
// flow's counter, moved on by the hole's step. MQTT packet identifiers 7 and 8
// predict 9 where the step is 1.
func (x *codec) codeNumbers(g *Group, p *private, h Hole, k int) {
	predict := func(f *context) uint64 { return h.wrap(f.counters[h.counter] + uint64(h.step)) }
	res := x.column(len(g.Members))
	for i := range x.written(g) {
		res[i] = int64(g.Values[i*g.holes+k] - predict(g.Members[i].context))
		if h.kind == parsers.HoleMask {
			res[i] = int64(h.wrap(uint64(res[i]))) // a new key is random: no sign to be paid for
		}
	}
	x.codeHoleColumn(p, h, res)
	for i := range g.Members {
		f := g.Members[i].context
		v := h.wrap(predict(f) + uint64(res[i]))
		g.Values[i*g.holes+k] = v
		f.counters[h.counter] = v
	}
}

// codeTexts codes the texts that fill the k-th hole of each member: the flow's
// last, or else as an edit of the newest of any flow, or of p where there is one.
func (x *codec) codeTexts(g *Group, p *private, h Hole, k int) error {
	res := x.column(len(g.Members))
	for i := range x.written(g) {
		f := g.Members[i].context
		if f.texts == nil || !bytes.Equal(f.texts[h.counter], text(g.Values[i*g.holes+k], x.texts)) {
			res[i] = 1
		}
	}
	x.codeHoleColumn(p, h, res)
	for i := range g.Members {
		f := g.Members[i].context
		if f.texts == nil {
			f.texts = new([parsers.NumCounters][]byte)
			x.extras += textsBytes
		}
		v := &g.Values[i*g.holes+k]
		if res[i] != 0 {
			if err := x.codeText(p, &f.texts[h.counter], *v, h.counter); err != nil {
				return err
			}
		}
		if x.coder.Reading() {
			own := f.texts[h.counter]
			if len(own) == 0 || len(x.texts) > int(x.limits.Bytes) {
				return invalid("empty text, or too many")
			}
			*v = x.addText(own)
		}
	}
	return nil
}

// codeText codes a text that is not the flow's last one, which it becomes. v stands
// for the text to be written.
func (x *codec) codeText(p *private, own *[]byte, v uint64, counter uint8) error {
	var t []byte
	if !x.coder.Reading() {
		t = text(v, x.texts)
	}
	var err error
	if x.mixes() {
		t, err = x.codeMixedText(t, counter)
	} else {
		t, err = x.codeEditedText(p, t, counter)
	}
	if err != nil {
		return err
	}
	*own = append(grow((*own)[:0], len(t), &x.extras), t...)
	if p != nil {
		p.lengths[counter] = uint8(copy(p.texts[counter][:], t))
	} else {
		x.newestText[counter] = append(x.newestText[counter][:0], t...)
	}
	return x.affords()
}

// addText keeps a text, of the frame that is written or of the group that is read,
// and returns what stands for it.
func (x *codec) addText(b []byte) uint64 {
	v := textValue(len(x.texts), len(b))
	x.texts = append(x.texts, b...)
	return v
}
