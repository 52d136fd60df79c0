package sitekeys

import "slices"

// Kept holds the keys in which a site differs from its hub's settings. Its bits are those of a report,
// which SPEC.md section 17 defines.
type Kept uint16

// These are the bits that code outside the table sets or tests.
const (
	KeptHubs      Kept = 1 << 0
	KeptRoutes    Kept = 1 << 1
	KeptSplit     Kept = 1 << 7
	KeptProtocols Kept = 1 << 8
	KeptAdopt     Kept = 1 << 10
)

// Names returns the keys, or their table if they are in one.
func (k Kept) Names() (names []string) {
	for _, key := range All {
		if k&key.Kept != 0 {
			names = append(names, Table(key.Name))
		}
	}
	return slices.Compact(names)
}
