package codec

import (
	"math"
	"testing"
)

// The zero value of a number is none, and its index is past the end of every table.
func TestNumberNone(t *testing.T) {
	var c CID
	if !c.none() || c.index() != math.MaxUint32 {
		t.Errorf("the zero CID has place %d, none %t", c.index(), c.none())
	}
	if c := cidAt(0); c.none() || c.index() != 0 {
		t.Errorf("the first CID has place %d, none %t", c.index(), c.none())
	}
}

// Each number type returns the index from which it was made.
func TestNumberIndex(t *testing.T) {
	for _, index := range []uint32{0, 1, 1 << 20} {
		for kind, got := range map[string]uint32{
			"CID": cidAt(index).index(), "peer CID": peerCIDAt(index).index(),
			"template": templateAt(index).index(), "layout": layoutAt(index).index(),
		} {
			if got != index {
				t.Errorf("the %s of place %d has %d", kind, index, got)
			}
		}
	}
}

// Converting between CID and peerCID preserves the index, including none.
func TestNumbersOfBothDirections(t *testing.T) {
	if got := asPeerCID(cidAt(7)); got != peerCIDAt(7) {
		t.Errorf("the peer's CID is %v", got)
	}
	if got := asOwnCID(peerCIDAt(7)); got != cidAt(7) {
		t.Errorf("our CID is %v", got)
	}
	if !asOwnCID(peerCID{}).none() || !asPeerCID(CID{}).none() {
		t.Error("none became a number")
	}
}
