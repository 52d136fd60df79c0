package version

import "testing"

func TestIsTooOld(t *testing.T) {
	for short, want := range map[string]bool{
		Get().Short():           false,
		OldestPeer + "+unknown": false,
		"0.100.0+0430625a1b2c":  false,
		"1.0.0":                 false,
		"0.13.99+0430625a1b2c":  true,
		"0.9.0+0430625a1b2c":    true,
		"5566e05":               true,
		"":                      true,
	} {
		if got := IsTooOld(short); got != want {
			t.Errorf("IsTooOld(%q) = %v, want %v", short, got, want)
		}
	}
}
