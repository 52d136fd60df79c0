package codec

// A sumMode says how a transport checksum relates to its packet, so that the checksum itself rarely has to be
// sent.
type sumMode uint8

const (
	sumCorrect  sumMode = iota // The checksum is correct.
	sumOther                   // It is correct, but uses the other one's complement zero (0 or 0xffff).
	sumPartial                 // It covers only the pseudo-header, as checksum offload leaves it.
	sumZero                    // It is zero, which in UDP means no checksum (RFC 768).
	sumExplicit                // It has any other value, which is sent in 16 bits.
	numSumModes
)

// An ipSumMode says how an IPv4 header checksum relates to its header. The checksum is normally correct. Hosts
// leave a constant, usually 0, in packets that they send to themselves or that use checksum offload.
type ipSumMode uint8

const (
	ipSumCorrect  ipSumMode = iota // The checksum is correct.
	ipSumSame                      // It is incorrect and equals the flow's previous incorrect checksum.
	ipSumExplicit                  // It has any other value, which is sent in 16 bits.
	numIPSumModes
)

// sums returns both checksum modes as one number.
func (f *Fields) sums() uint8 { return uint8(numSumModes)*uint8(f.ipSumMode) + uint8(f.sumMode) }

// unresolved is the sumMode of a packet whose checksums the encoder has not classified yet.
const unresolved sumMode = 0xff

// resolveIP takes the correct IPv4 header checksum. The decoder uses it to fill in the checksum, and the encoder
// to classify it. Encoder.chooseSums later refines the mode of an incorrect checksum.
func (f *Fields) resolveIP(correct uint16) {
	switch {
	case f.sumMode != unresolved:
		// Only the decoder knows the modes already.
		if f.ipSumMode == ipSumCorrect {
			f.ipSum = correct
		}
	case f.ipSum == correct:
		f.ipSumMode = ipSumCorrect
	default:
		f.ipSumMode = ipSumExplicit
	}
}

// resolve takes the correct transport checksum and the sum over the pseudo-header. The decoder derives the
// checksum from its mode, and the encoder derives the mode from the checksum.
func (f *Fields) resolve(correct, partial uint16) {
	other := correct
	if correct == 0 || correct == 0xffff {
		other = ^correct
	}

	switch f.sumMode {
	case unresolved:
		// A checksum can fit several modes. The first one wins, so that a correct checksum that happens to be zero does
		// not change its flow's mode, which is predicted from the previous packet.
		switch f.sum {
		case correct:
			f.sumMode = sumCorrect
		case other:
			f.sumMode = sumOther
		case partial:
			f.sumMode = sumPartial
		case 0:
			f.sumMode = sumZero
		default:
			f.sumMode = sumExplicit
		}
	case sumCorrect:
		f.sum = correct
	case sumOther:
		f.sum = other
	case sumPartial:
		f.sum = partial
	case sumZero:
		f.sum = 0
	}
}

// codeSums codes the checksum modes of a group's members. The decoder recomputes a predictable checksum from the
// rebuilt packet, and any other costs 16 bits. The IP and transport modes are coded as one number because they
// usually change together.
func (x *codec) codeSums(g *Group) error {
	res := x.column(len(g.Members))
	for i := range x.knownMembers(g) {
		mb := &g.Members[i]
		res[i] = int64(mb.sums()) - int64(mb.context.sums)
	}

	x.models.sums[g.payload].Code(&x.coder, res)

	// IPv6 has no header checksum, so its IP mode must be zero.
	limit := int64(numSumModes)
	if g.Kind.v4() {
		limit *= int64(numIPSumModes)
	}
	for i := range g.Members {
		mb := &g.Members[i]
		mode := int64(mb.context.sums) + res[i]
		if mode < 0 || mode >= limit {
			return invalid("checksum mode")
		}
		mb.sumMode = sumMode(mode % int64(numSumModes))
		mb.ipSumMode = ipSumMode(mode / int64(numSumModes))

		switch mb.ipSumMode {
		case ipSumSame:
			mb.ipSum = mb.context.ipSum
		case ipSumExplicit:
			mb.ipSum = uint16(x.coder.Bits(uint64(mb.ipSum), 16))
		}
		if mb.sumMode == sumExplicit {
			mb.sum = uint16(x.coder.Bits(uint64(mb.sum), 16))
		}
	}

	return nil
}
