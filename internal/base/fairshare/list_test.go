package fairshare

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestVictimIsOldestOfLargestOwner(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var l List[string]
	var all []*Entry[string]
	held := map[string]int{}
	for step := range 5000 {
		if len(all) < 2 || random.IntN(2) == 0 {
			owner, weight := string(rune('a'+random.IntN(12))), 1+random.IntN(9)
			all = append(all, l.Add(owner, owner, weight))
			held[owner] += weight
		} else {
			i := random.IntN(len(all))
			held[l.Remove(all[i])] -= all[i].weight
			all = slices.Delete(all, i, i+1)
		}
		victim := l.Victim()
		oldest := all[slices.IndexFunc(all, func(e *Entry[string]) bool { return e.Value == victim.Value })]
		if victim != oldest || held[victim.Value] != slices.Max(slices.Collect(maps.Values(held))) {
			t.Fatalf("step %d: the victim belongs to %s of %v, and is its oldest: %v", step, victim.Value, held, victim == oldest)
		}
	}
	for range all {
		l.Remove(l.Victim())
	}
	if len(l.byOwner)+len(l.largest) != 0 {
		t.Error("an empty list remembers owners")
	}
}
