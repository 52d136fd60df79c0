package waycount

import (
	"net/netip"
	"slices"
	"testing"
)

func TestReasonNamesTheFirstAddresses(t *testing.T) {
	a := netip.MustParseAddr("10.1.0.1")
	clients := []netip.Addr{a.Next(), a, a.Next().Next()}
	for n, want := range []string{"x", "x (at 10.1.0.2)", "x (at 10.1.0.1, 10.1.0.2)", "x (at 10.1.0.1, 10.1.0.2 and 1 more)"} {
		if got := Reason("x", clients[:n]); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEachReasonReachesTheHubWhole(t *testing.T) {
	clients := slices.Repeat([]netip.Addr{netip.MustParseAddr("fd00:1111:2222:3333:4444:5555:6666:7777")}, 4096)
	for clause, remedy := range remedies {
		if reason := Reason(clause, clients); len(reason) > 200 || Remedy(reason) != remedy {
			t.Errorf("%q has %d bytes, and the remedy %q", reason, len(reason), Remedy(reason))
		}
	}
}

func TestDevicesAreTurnedAwayOnlyIfAllAre(t *testing.T) {
	// This is the text that a site sends.
	const away = "the broker turns the clients away, and none is seen to get in directly either (at 10.1.0.1)"
	for _, c := range [][3]string{{"a", "b", "a"}, {away, "b", "b"}, {"a", away, "a"}, {away, "", away}, {"", away, away}} {
		if got := JoinReasons(c[0], c[1]); got != c[2] {
			t.Errorf("%q and %q give %q", c[0], c[1], got)
		}
	}
}

// An unknown reason stays whole.
func FuzzClause(f *testing.F) {
	f.Add("a ban (at night)")
	f.Add(LoginHidden + addressesBegin)
	f.Fuzz(func(t *testing.T, reason string) {
		if clause := Clause(reason); clause != reason && remedies[clause] == "" {
			t.Errorf("%q has become %q", reason, clause)
		}
	})
}
