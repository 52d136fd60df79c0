package engine

import "testing"

// One look in vain sends nothing in the clear; two do.
func TestFailover(t *testing.T) {
	const (
		up        = "..x.xx...x"
		tunnelled = "..xxxxx..x"
		changed   = "..x....x.x"
	)
	var f failover
	for i := range up {
		if f.update(up[i] == 'x') != (changed[i] == 'x') || f.tunnelled.Load() != (tunnelled[i] == 'x') {
			t.Errorf("look %d", i)
		}
	}
}
