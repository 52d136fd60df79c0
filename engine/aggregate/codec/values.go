package codec

import (
	"bytes"
	"slices"

	"sheaf/parsers"
)

// codeValues codes the contents of each member's holes, the per-flow fields in the payload. Numbers are predicted
// by the flow's counters, and strings are predicted to repeat.
func (x *codec) codeValues(g *Group) error {
	// A new connection on the same ports may belong to another client, whose values must not be predicted from the old
	// ones. This comes first, because a SYN rarely has holes.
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
	// A column of predicted values takes almost no bits, but the decoder must still fill in every value.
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

// codeNumbers codes the number in the k-th hole of each member. The prediction is the flow's previous value plus
// the hole's step. With a step of 1, the MQTT packet identifier 8 predicts 9.
func (x *codec) codeNumbers(g *Group, p *private, h Hole, k int) {
	predict := func(f *context) uint64 { return h.wrap(f.counters[h.counter] + uint64(h.step)) }
	res := x.column(len(g.Members))
	for i := range x.knownMembers(g) {
		res[i] = int64(g.Values[i*g.holes+k] - predict(g.Members[i].context))
		if h.kind == parsers.HoleMask {
			res[i] = int64(h.wrap(uint64(res[i]))) // Masking keys are random, so a sign would waste a bit.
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

// codeTexts codes the string in the k-th hole of each member. A string either repeats the flow's previous one or
// is predicted from the newest string of any flow. If p is not nil, only that template's strings are used.
func (x *codec) codeTexts(g *Group, p *private, h Hole, k int) error {
	res := x.column(len(g.Members))
	for i := range x.knownMembers(g) {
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
			// A repeated text takes almost no bits, so this limit must bound what a peer can make the decoder store.
			if len(own) == 0 || len(x.texts) > int(x.limits.Bytes) {
				return invalid("empty text, or too many")
			}
			*v = x.addText(own)
		}
	}
	return nil
}

// codeText codes a string that differs from the flow's previous one, and stores it in *own. In the encoder, v is
// the string's handle in x.texts.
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
	return x.checkWork()
}

// addText stores a string until the end of the frame (encoder) or group (decoder), and returns its handle.
func (x *codec) addText(b []byte) uint64 {
	v := textValue(len(x.texts), len(b))
	x.texts = append(x.texts, b...)
	return v
}
