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
	// KeptRedirect says that the hub has named a port that the file of a slim site with 0.5.0 or earlier lacks.
	// The site splits the clients
	// on that port if its firewall redirects them, but does not connect the hub's clients to its own servers there.
	KeptRedirect Kept = 1 << 9
	KeptAdopt    Kept = 1 << 10
)

// Redirect is the name of [KeptRedirect], which stands for no key.
const Redirect = "redirect"

// Names returns the keys, or their table if they are in one.
func (k Kept) Names() (names []string) {
	for _, key := range All {
		if k&key.Kept != 0 {
			names = append(names, Table(key.Name))
		}
	}
	if k&KeptRedirect != 0 {
		names = append(names, Redirect)
	}
	return slices.Compact(names)
}
