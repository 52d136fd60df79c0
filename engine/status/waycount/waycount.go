// Package waycount sums, judges and words the counts of a site's devices by their way to an adopted server. The
// gateway's verdicts, its metrics and the commands share it, so that they agree.
package waycount

import (
	"cmp"
	"slices"

	"sheaf/engine/status"
)

var waysByCost = []status.Way{
	status.WayWithoutTLS, status.WayAtSite, status.WayAtHub, status.WayEncrypted, status.WayDirect,
}

// Phrase returns the words that follow a number of devices.
func Phrase(w status.Way) string {
	switch w {
	case status.WayWithoutTLS:
		return "in the tunnel without TLS"
	case status.WayAtSite:
		return "decrypted at the site"
	case status.WayAtHub:
		return "decrypted at the hub"
	case status.WayEncrypted:
		return "encrypted through the tunnel"
	case status.WayDirect:
		return "on the direct path"
	}
	return string(w)
}

// IsDetour reports whether the devices take a costlier way than the operator has chosen.
func IsDetour(c status.WayCount) bool {
	return c.Way != status.WayWithoutTLS && c.Way != status.WayAtSite && !c.IsIntended
}

// Sum joins the counts that differ only in their numbers, and sorts them from the cheapest way on.
func Sum(counts []status.WayCount) (sums []status.WayCount) {
	order := func(a, b status.WayCount) int {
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
func HasLostSaving(counts []status.WayCount) bool {
	balance := 0
	for _, c := range counts {
		if IsDetour(c) {
			balance += c.Devices
		} else {
			balance -= c.Devices
		}
	}
	return balance > 0
}
