package status

import (
	"cmp"
	"slices"
)

// A Way says how a device's connection reaches an adopted server.
type Way string

// These are the ways. Each costs more than the one before.
const (
	WayWithoutTLS Way = "plain"     // The connection uses the tunnel, and has no TLS.
	WayAtSite     Way = "site"      // The site decrypts the connection.
	WayAtHub      Way = "hub"       // The hub decrypts it.
	WayEncrypted  Way = "encrypted" // It crosses the tunnel as it is.
	WayDirect     Way = "direct"    // It passes beside the tunnel.
)

var waysByCost = []Way{WayWithoutTLS, WayAtSite, WayAtHub, WayEncrypted, WayDirect}

// Phrase returns the words that follow a number of devices.
func (w Way) Phrase() string {
	switch w {
	case WayWithoutTLS:
		return "in the tunnel without TLS"
	case WayAtSite:
		return "decrypted at the site"
	case WayAtHub:
		return "decrypted at the hub"
	case WayEncrypted:
		return "encrypted through the tunnel"
	case WayDirect:
		return "on the direct path"
	}
	return string(w)
}

// WayCount counts the devices of a site that take one way for one reason. Each open connection counts as a device, and
// so does an address that has paid a short visit in the last 15 minutes.
type WayCount struct {
	Way     Way `json:"way"`
	Devices int `json:"devices"`
	// Why is a clause that can follow "because", and Cure says what would move the devices to a cheaper way. Both are
	// empty for the cheapest way.
	Why  string `json:"why,omitempty"`
	Cure string `json:"cure,omitempty"`
	// IsIntended is set if the operator's own settings permit no cheaper way.
	IsIntended bool `json:"intended,omitempty"`
}

// IsDetour reports whether the devices take a costlier way than the operator has chosen.
func (c WayCount) IsDetour() bool {
	return c.Way != WayWithoutTLS && c.Way != WayAtSite && !c.IsIntended
}

// SumWays joins the counts that differ only in their numbers, and sorts them from the cheapest way on.
func SumWays(counts []WayCount) (sums []WayCount) {
	order := func(a, b WayCount) int {
		return cmp.Or(slices.Index(waysByCost, a.Way)-slices.Index(waysByCost, b.Way), cmp.Compare(a.Why, b.Why))
	}
	for _, c := range slices.SortedFunc(slices.Values(counts), order) {
		if n := len(sums); n > 0 && order(sums[n-1], c) == 0 {
			sums[n-1].Devices += c.Devices
			continue
		}
		sums = append(sums, c)
	}
	return sums
}

// HasLostSaving reports whether more than half of a site's devices are on a detour.
func HasLostSaving(counts []WayCount) bool {
	balance := 0
	for _, c := range counts {
		if c.IsDetour() {
			balance += c.Devices
		} else {
			balance -= c.Devices
		}
	}
	return balance > 0
}
