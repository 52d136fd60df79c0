package codec

import (
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// codeContext announces a new flow by coding its CID, addresses and ports. If the reverse direction is known, the
// flow refers to it, so the addresses and ports of a SYN-ACK cost only a few bits. Otherwise they are coded as
// differences from the most recently announced flow.
func (x *codec) codeContext(kind Kind, mb *Member) error {
	md := x.models
	reuse := x.coder.Bool(&md.reuse, mb.cid.index() < uint32(len(x.contexts)))
	switch {
	case reuse:
		mb.cid = cidAt(x.coder.Index(mb.cid.index(), uint32(len(x.contexts))))
		// An earlier member of this group still needs its context, so its CID must not be reused (SPEC.md section 6.4).
		if mb.cid.index() >= uint32(len(x.contexts)) || x.marked(mb.cid) {
			return invalid("context number")
		}
	case len(x.contexts) >= int(x.limits.Flows):
		return pastLimit("contexts")
	default:
		mb.cid = cidAt(uint32(len(x.contexts)))
	}

	f := &context{}
	// Only the encoder has the flow. The decoder reads the key below.
	if mb.Flow != nil {
		f.key = mb.Flow.Key
	}
	x.enterContext(mb.cid, f)

	p := &x.views
	if x.coder.Bool(&md.reversed, !mb.reverse.none()) {
		// A new flow usually answers the peer's newest one, as a SYN-ACK does, so that case needs no index.
		if !p.unpaired.none() && x.coder.Bool(&md.unpaired, mb.reverse == p.unpaired) {
			mb.reverse = p.unpaired
		} else {
			mb.reverse = peerCIDAt(x.coder.Index(mb.reverse.index(), uint32(len(p.table))))
		}

		v := x.viewAt(mb.reverse)
		if v == nil {
			return invalid("other direction unknown")
		}
		f.key = v.key.Reverse()
		x.pair(mb.cid, mb.reverse)
	} else {
		x.codeKey(kind, &f.key)
	}

	if KindOf(&f.key) != kind {
		return invalid("context of another kind")
	}
	x.newest = f.key
	return nil
}

// enterContext assigns a CID to a flow. The CID is either the next unused one or is taken from another flow.
func (x *codec) enterContext(c CID, f *context) {
	if c.index() < uint32(len(x.contexts)) {
		if old := x.contexts[c.index()]; x.sealer != nil && old != nil {
			x.sealer.Forget(&old.key)
		}
		x.forget(c)
		x.contexts[c.index()] = f
		x.marks[c.index()] = 0
		return
	}

	x.contexts = append(x.contexts, f)
	x.marks = append(x.marks, 0)
}

// codeKey codes addresses, ports and protocol as differences from the most recently announced flow. For example,
// if the client 10.1.0.8:51840 follows 10.1.0.7:40312 to the same broker, it costs a difference of 1 in one byte,
// 16 bits for the port, and a dozen flags for the unchanged parts.
func (x *codec) codeKey(kind Kind, key *parsers.FlowKey) {
	md := x.models
	old := &x.newest

	n := 16
	key.Version = 6
	if kind.v4() {
		n = 4
		key.Version = 4
	}
	x.codeAddress(0, old.Src[:n], key.Src[:n])
	x.codeAddress(1, old.Dst[:n], key.Dst[:n])

	for i, port := range [...]*uint16{&key.SrcPort, &key.DstPort} {
		was := [...]uint16{old.SrcPort, old.DstPort}[i]
		if x.coder.Bool(&md.keySame[32+i], *port == was) {
			*port = was
		} else {
			*port = uint16(x.coder.Bits(uint64(*port), 16))
		}
	}

	if kind.TCP() {
		key.Proto = ip.TCP
		return
	}
	if x.coder.Bool(&md.keySame[34], key.Proto == old.Proto) {
		key.Proto = old.Proto
	} else {
		key.Proto = uint8(x.coder.Bits(uint64(key.Proto), 8))
	}
}

// codeAddress codes the source (which = 0) or destination (which = 1) address b as differences from old, which has
// the same length. A changed byte costs about ten bits, so an address in which most bytes differ is sent
// uncompressed.
func (x *codec) codeAddress(which int, old, b []byte) {
	md := x.models
	others := 0
	for i := range b {
		if b[i] != old[i] {
			others++
		}
	}

	explicit := x.coder.Bool(&md.keyBits[which], 5*others > 4*len(b))
	for i := range b {
		switch {
		case explicit:
			b[i] = byte(x.coder.Bits(uint64(b[i]), 8))
		case x.coder.Bool(&md.keySame[16*which+i], b[i] == old[i]):
			b[i] = old[i]
		default:
			b[i] = old[i] + byte(md.keyStep.Int(&x.coder, int64(int8(b[i]-old[i]))))
		}
	}
}
