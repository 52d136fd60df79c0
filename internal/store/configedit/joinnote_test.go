package configedit

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
)

func FuzzJoinNote(f *testing.F) {
	full := JoinNote{
		LANs:    []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24"), netip.MustParsePrefix("fd01::/64")},
		Brokers: []netip.AddrPort{netip.MustParseAddrPort("10.99.0.1:1883"), netip.MustParseAddrPort("[fd99::1]:1883")},
		Managed: []netip.AddrPort{netip.MustParseAddrPort("[fd99::1]:1883")},
	}
	f.Add("key = 'key'\n")
	f.Add(strings.Replace(full.String(), "/24", "", 1) + "\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		ParseJoinNote(text)
		text = JoinNote{}.String() + "\n" + text
		for _, want := range []JoinNote{full, {}} {
			text = want.Update(text)
			if got, ok := ParseJoinNote(text); !ok || !reflect.DeepEqual(got, want) {
				t.Errorf("%q has %v, want %v", text, got, want)
			}
		}
	})
}
