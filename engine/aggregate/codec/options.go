package codec

import "bytes"

// A run is a range of header bytes that the codec does not interpret: IPv4 options, IPv6 extension headers, and
// the contents of unknown TCP options. Some of these change in every segment, such as signatures (RFC 2385, RFC
// 5925) and multipath TCP sequence numbers (RFC 8684), and would give each segment its own header layout. A layout
// therefore has zeros in its runs, and their bytes are sent separately whenever they change.
type run struct{ from, to uint8 }

// These are the TCP option kinds that the codec interprets (RFC 9293 section 3.2, RFC 7323, RFC 2018).
const (
	optionEnd        = 0
	optionNop        = 1
	optionMSS        = 2
	optionWindow     = 3
	optionSACK       = 5
	optionTimestamps = 8
)

// appendRuns appends the uninterpreted ranges of the header h, whose IP part has ip bytes. The result does not
// depend on the bytes in those ranges.
func appendRuns(dst []run, h []byte, ip int, tcp bool) []run {
	fixed := v6Len
	if h[0]>>4 == 4 {
		fixed = v4Len
	}
	if ip > fixed {
		dst = append(dst, run{uint8(fixed), uint8(ip)})
	}
	if !tcp {
		return dst
	}

	stamped := false
	sacked := false
	for i := ip + tcpLen; i+1 < len(h); {
		switch h[i] {
		case optionNop:
			i++
			continue
		case optionEnd: // The rest is padding.
			return append(dst, run{uint8(i + 1), uint8(len(h))})
		}

		n := int(h[i+1])
		if n < 2 || i+n > len(h) {
			break
		}

		// An option of two bytes has no contents. Only the first SACK and timestamp options are coded as fields.
		known := n == 2
		switch h[i] {
		case optionMSS:
			known = n == 4
		case optionWindow:
			known = n == 3
		case optionSACK:
			known = known || (sackBlocks(n) > 0 && !sacked)
			sacked = sacked || sackBlocks(n) > 0
		case optionTimestamps:
			known = n == 10 && !stamped
			stamped = stamped || known
		}

		if !known {
			dst = append(dst, run{uint8(i + 2), uint8(i + n)})
		}
		i += n
	}
	return dst
}

// cut appends the bytes of h's runs to dst, and zeroes them in h.
func cut(dst, h []byte, runs []run) []byte {
	for _, r := range runs {
		dst = append(dst, h[r.from:r.to]...)
		clear(h[r.from:r.to])
	}
	return dst
}

// paste reverses cut by copying b into the runs of h.
func paste(h, b []byte, runs []run) {
	for _, r := range runs {
		b = b[copy(h[r.from:r.to], b):]
	}
}

// options locates the TCP options that change from segment to segment. Each offset is that of the option's value
// within the TCP header, or 0 if the option is absent.
type options struct {
	tsval  int // the first timestamp option (RFC 7323 section 3.2)
	sack   int // the first SACK option that has blocks (RFC 2018 section 3)
	blocks int // the number of blocks in that option
}

func optionsOf(tcp []byte) (o options) {
	for i := tcpLen; i+1 < len(tcp); {
		switch tcp[i] {
		case optionEnd:
			return o
		case optionNop:
			i++
			continue
		}

		n := int(tcp[i+1])
		if n < 2 || i+n > len(tcp) {
			return o
		}

		switch {
		case tcp[i] == optionTimestamps && n == 10 && o.tsval == 0:
			o.tsval = i + 2
		case tcp[i] == optionSACK && sackBlocks(n) > 0 && o.sack == 0:
			o.sack = i + 2
			o.blocks = sackBlocks(n)
		}
		i += n
	}
	return o
}

// codeOpaque codes the members' uninterpreted option bytes. They either equal the prediction of predictOpaque or
// are sent uncompressed, so they never cost more than their length.
func (x *codec) codeOpaque(g *Group) error {
	some := false
	for i := range g.Members {
		some = some || g.Members[i].layout.opaque > 0
	}
	if !some {
		return nil
	}

	res := x.column(len(g.Members))
	for i := range x.knownMembers(g) {
		mb := &g.Members[i]
		if n := mb.layout.opaque; n > 0 && !bytes.Equal(x.predictOpaque(mb.context, n), mb.opaque) {
			res[i] = 1
		}
	}

	x.models.opaque[g.payload].Code(&x.coder, res)

	var last *context
	for i := range g.Members {
		mb := &g.Members[i]
		f := mb.context
		n := mb.layout.opaque
		if n == 0 {
			continue
		}

		if res[i] == 0 {
			b := x.predictOpaque(f, n)
			if b == nil {
				return invalid("options unknown")
			}
			// The prediction may be another flow's bytes, so this flow gets a copy of its own.
			o := x.rareFieldsOf(f)
			o.opaque = append(grow(o.opaque[:0], n, &x.extras), b...)
		} else {
			x.codeOpaqueBits(x.rareFieldsOf(f), mb.opaque, n)
		}
		mb.opaque = f.rare.opaque
		last = f
	}

	x.newestOpaque = append(x.newestOpaque[:0], last.rare.opaque...)
	return nil
}

// codeOpaqueBits codes n uncompressed bytes into o.opaque. b holds the bytes to write, and is nil in the decoder.
func (x *codec) codeOpaqueBits(o *rareFields, b []byte, n int) {
	o.opaque = grow(o.opaque[:0], n, &x.extras)
	for k := range n {
		v := uint64(0)
		if k < len(b) {
			v = uint64(b[k])
		}
		o.opaque = append(o.opaque, byte(x.coder.Bits(v, 8)))
	}
}

// predictOpaque predicts n uninterpreted option bytes. It returns the flow's previous ones if they have that
// length, or else the most recent ones of any flow if they do, or else nil.
func (s *state) predictOpaque(f *context, n int) []byte {
	switch {
	case f.rare != nil && len(f.rare.opaque) == n:
		return f.rare.opaque
	case len(s.newestOpaque) == n:
		return s.newestOpaque
	}
	return nil
}
