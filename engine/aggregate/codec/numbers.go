package codec

// A number refers to a table entry by its index. Its zero value, none, refers to no entry and has an index past
// the end of every table. A number can outlive its entry, so users must check that the entry exists.
type number[entry any] struct {
	plus uint32 // the index plus one
}

func (n number[entry]) none() bool { return n.plus == 0 }

// index returns the index of the entry, or 1<<32 - 1 for none.
func (n number[entry]) index() uint32 { return n.plus - 1 }

// Each of the four shared tables has its own number type, so that an index cannot be used with the wrong table.
type (
	// A CID (context identifier, RFC 5795 section 1.2) identifies a flow in this direction.
	CID = number[context]
	// A peerCID identifies a flow in the reverse direction, by the CID that it has there.
	peerCID        = number[view]
	templateNumber = number[template]
	layoutNumber   = number[layout]
)

func cidAt(index uint32) CID                 { return CID{index + 1} }
func peerCIDAt(index uint32) peerCID         { return peerCID{index + 1} }
func templateAt(index uint32) templateNumber { return templateNumber{index + 1} }
func layoutAt(index uint32) layoutNumber     { return layoutNumber{index + 1} }

// asPeerCID converts a CID of the reverse direction to the type by which this direction refers to that flow.
func asPeerCID(c CID) peerCID { return peerCID(c) }

// asOwnCID converts a peerCID that the reverse direction used to the CID of that flow in this direction.
func asOwnCID(p peerCID) CID { return CID(p) }

// A groupNumber numbers the groups of a direction across all frames. It starts at 1 and wraps around. The zero
// value means no group.
type groupNumber uint32
