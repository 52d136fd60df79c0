package registry

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
)

var (
	wide, narrow = netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("10.1.0.0/24")
	host         = netip.MustParseAddr("10.1.0.7")
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// threePeers returns a registry in which peers A, B and C have keys 1, 2 and 3, and C has the wide prefix.
func threePeers(t *testing.T) *Registry[int, string] {
	r := new(Registry[int, string])
	must(t, r.Put("a", []int{1}, "A"), r.Put("b", []int{2}, "B"), r.Put("c", []int{3}, "C"),
		r.SetRoute(Route[string]{wide, "C", []string{"C"}}))
	return r
}

func TestKeys(t *testing.T) {
	r := threePeers(t)
	for what, err := range map[string]error{
		"name in use": r.Put("a", []int{9}, "D"), "key in use": r.Put("a", []int{9, 2}, "A"), "second name": r.Put("d", []int{9}, "A"),
	} {
		if !errors.Is(err, ErrConflict) || r.ByKey(9) != "" || r.ByKey(1) != "A" || r.Len() != 3 {
			t.Errorf("%s: error %v, peers %v", what, err, r.All())
		}
	}
	must(t, r.Put("a", []int{4, 5}, "A"))
	if r.ByKey(1) != "" || r.ByKey(4) != "A" || r.ByKey(5) != "A" || r.ByName("a") != "A" {
		t.Error("the keys were not replaced")
	}
	r.Remove("a")
	r.Remove("a")
	if r.ByKey(4) != "" || r.ByName("a") != "" || len(r.All()) != 2 {
		t.Error("a removed peer is still found")
	}
	must(t, r.Put("a", []int{4}, "D"))
}

func TestNextHopIsIndependentOfSources(t *testing.T) {
	r := threePeers(t)
	for _, next := range []string{"A", "B", "C", ""} {
		must(t, r.SetRoute(Route[string]{narrow, next, []string{"A", "B"}}))
		if got := r.ByAddr(host); got.NextHop != next || !got.Allows("A") || !got.Allows("B") || got.Allows("C") {
			t.Errorf("next hop %q: route %v", next, got)
		}
		if got := fmt.Sprint(r.Allowed("B"), r.Allowed("C")); got != "[10.1.0.0/24] [10.0.0.0/8]" {
			t.Errorf("next hop %q: allowed %s", next, got)
		}
	}
}

func TestRemovedPeerLeavesPrefixUnreachable(t *testing.T) {
	r := threePeers(t)
	must(t, r.SetRoute(Route[string]{narrow, "A", []string{"A", "B"}}))
	before := r.ByAddr(host)
	r.Remove("a")
	if got := r.ByAddr(host); got.NextHop != "" || !slices.Equal(got.Sources, []string{"B"}) || !before.Allows("A") {
		t.Errorf("route %v, earlier snapshot %v", got, before)
	}
	r.DeleteRoute(narrow)
	r.Remove("b")
	if got := r.ByAddr(host); got.NextHop != "C" {
		t.Errorf("route %v after the longer prefix was deleted", got)
	}
}

func TestInvalidRoutes(t *testing.T) {
	r := threePeers(t)
	for _, route := range []Route[string]{{}, {Prefix: netip.PrefixFrom(host, 24)}, {narrow, "D", nil}, {narrow, "A", []string{"D"}}} {
		if r.SetRoute(route) == nil || len(slices.Collect(r.Routes)) != 1 {
			t.Errorf("route %v was accepted", route)
		}
	}
}

func TestPrefixMovesWithoutGap(t *testing.T) {
	r := threePeers(t)
	must(t, r.SetRoute(Route[string]{narrow, "A", nil}))
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() {
		for range 100_000 {
			if got := r.ByAddr(host); got.Prefix != narrow {
				t.Errorf("a packet took route %v", got)
				return
			}
		}
	})
	for range 1000 {
		r.Remove("a")
		must(t, r.Put("a", nil, "A"), r.SetRoute(Route[string]{narrow, "A", nil}))
	}
}

func addSite(t testing.TB, r *Registry[int, string], i int) string {
	name, prefix := fmt.Sprint("site", i), netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i)}), 24)
	must(t, r.Put(name, []int{i}, name), r.SetRoute(Route[string]{prefix, name, []string{name}}))
	return name
}

func TestAllocationsDoNotGrowWithPeers(t *testing.T) {
	var r Registry[int, string]
	for i := range 10_000 {
		addSite(t, &r, i)
	}
	if n := testing.AllocsPerRun(100, func() { r.ByAddr(host).Allows(r.ByKey(256)) }); n != 0 {
		t.Errorf("a look-up makes %v allocations", n)
	}
	// A change may copy the children of the trie nodes on one path, and a node has at most 256.
	if n := testing.AllocsPerRun(10, func() { r.Remove(addSite(t, &r, 5000)) }); n > 1000 {
		t.Errorf("adding and removing a peer makes %v allocations", n)
	}
}
