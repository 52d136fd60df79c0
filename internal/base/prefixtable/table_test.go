package prefixtable

import (
	"maps"
	"net/netip"
	"testing"
)

var (
	outer = netip.MustParsePrefix("10.0.0.0/8")
	inner = netip.MustParsePrefix("10.1.0.0/16")
	host  = netip.MustParseAddr("10.1.2.3")
)

func TestLongestPrefixWins(t *testing.T) {
	var table Table[string]
	table.Insert(outer, "outer")
	table.Insert(inner, "inner")
	if got, _ := table.Lookup(host); got != "inner" {
		t.Errorf("Lookup returned %q", got)
	}
	if n := testing.AllocsPerRun(10, func() { table.Lookup(host) }); n != 0 {
		t.Errorf("Lookup allocates %v times", n)
	}
	if got := maps.Collect(table.Supernets(inner)); len(got) != 2 || got[outer] != "outer" {
		t.Errorf("Supernets yielded %v", got)
	}
	table.Delete(inner)
	if got, _ := table.Lookup(host); got != "outer" {
		t.Errorf("after Delete, Lookup returned %q", got)
	}
}

func TestCopiesLeaveTheOriginalUnchanged(t *testing.T) {
	var empty, other Table[int]
	one := empty.With(outer, 1)
	none := one.Without(outer)
	if empty.Len() != 0 || other.Contains(host) || one.Len() != 1 || none.Len() != 0 {
		t.Errorf("the tables have %d, %d, %d and %d prefixes", empty.Len(), other.Len(), one.Len(), none.Len())
	}
}
