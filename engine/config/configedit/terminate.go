package configedit

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"sheaf/internal/base/cidr"
)

// Terminated lists the servers to which a hub in userspace mode connects for its sites.
type Terminated struct {
	Prefixes []netip.Prefix
	Map      map[string]string
}

// AddPrefix adds a prefix in place of those inside it, because they may not overlap.
// It reports whether the prefix was missing.
func (t *Terminated) AddPrefix(p netip.Prefix) bool {
	if cidr.AnyCovers(t.Prefixes, p) {
		return false
	}
	t.Prefixes = append(slices.DeleteFunc(t.Prefixes, p.Overlaps), p)
	return true
}

// AddOwnPort leads a port of the hub's tunnel address to loopback, because no interface has that address. It reports
// whether the port was missing.
func (t *Terminated) AddOwnPort(server netip.AddrPort) bool {
	if t.Map[server.String()] != "" {
		return false
	}
	if t.Map == nil {
		t.Map = map[string]string{}
	}
	t.Map[server.String()] = fmt.Sprint("127.0.0.1:", server.Port())
	return true
}

// Values returns the TOML values for the keys prefixes and map of [terminate].
func (t *Terminated) Values() (prefixes, targets string) {
	var pairs []string
	for _, from := range slices.Sorted(maps.Keys(t.Map)) {
		pairs = append(pairs, fmt.Sprintf("%q = %q", from, t.Map[from]))
	}
	return List(t.Prefixes), "{" + strings.Join(pairs, ", ") + "}"
}

// Apply writes the servers into the text of a configuration.
func (t *Terminated) Apply(text string) (string, error) {
	prefixes, targets := t.Values()
	text, err := Set(text, "terminate", "prefixes", prefixes)
	if err != nil || len(t.Map) == 0 {
		return text, err
	}
	if text, err = Unset(text, "terminate.map"); err != nil { // It may have a header of its own.
		return "", err
	}
	return Set(text, "terminate", "map", targets)
}
