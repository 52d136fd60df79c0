package configedit

import (
	"net/netip"
	"slices"
	"testing"
)

func FuzzLANNote(f *testing.F) {
	lans := []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24"), netip.MustParsePrefix("fd01::/64")}
	f.Add("key = 'key'\n")
	f.Add("# It was invited with the LANs [10.1].\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		ParseLANNote(text)
		text += "\n" + LANNote(nil)
		for _, want := range [][]netip.Prefix{lans, nil} {
			text = UpdateLANNote(text, want)
			if got, ok := ParseLANNote(text); !ok || !slices.Equal(got, want) {
				t.Errorf("%q has %v, want %v", text, got, want)
			}
		}
	})
}
