package stream

import "net/netip"

// A Statement says how many bytes the hosts at one end would have cost without the tunnel (SPEC.md 16.6).
// The first Account is for the direction away from that end.
// A statement belongs to no stream, and must not be passed to a Session.
type Statement [2]Account

// An Account is one direction of a Statement. Package estimate gives its fields their meaning.
type Account struct {
	Total     uint32 // Total is less than TotalModulus.
	Handshake uint8
	Scale     int8
}

const totalBits = 24

// TotalModulus is where an Account's total wraps around.
const TotalModulus = 1 << totalBits

func (a Account) number() uint32 { return uint32(a.Handshake)<<totalBits | a.Total }

func accountOf(number uint32, scale uint8) Account {
	return Account{Total: number % TotalModulus, Handshake: uint8(number >> totalBits), Scale: int8(scale)}
}

// statementKey has the addresses of a statement.
var statementKey = Key{netip.AddrPortFrom(netip.IPv4Unspecified(), 2), netip.AddrPortFrom(netip.IPv4Unspecified(), 2)}

// AppendStatement appends the segment that carries a statement to the peer.
func AppendStatement(dst []byte, s Statement) []byte {
	scale := uint16(uint8(s[0].Scale))<<8 | uint16(uint8(s[1].Scale))
	return appendSegment(dst, &Segment{
		Key:    statementKey,
		flags:  flagACK,
		seq:    s[0].number(),
		ack:    s[1].number(),
		credit: scale,
	})
}

// Statement returns the content of a segment from AppendStatement. It reports false for any other.
func (g *Segment) Statement() (s Statement, ok bool) {
	return Statement{accountOf(g.seq, uint8(g.credit>>8)), accountOf(g.ack, uint8(g.credit))}, g.Key == statementKey
}
