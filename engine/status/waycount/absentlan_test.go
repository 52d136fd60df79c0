package waycount

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAbsentLANReachesTheHub(t *testing.T) {
	longest := netip.MustParsePrefix("2001:1111:2222:3333:4444:5555:6666:7700/120")
	for _, want := range []AbsentLAN{{Subnet: longest}, {longest, longest}, {Subnet: netip.MustParsePrefix("203.0.113.0/28")}} {
		reason := want.Reason()
		if len(reason) > 200 {
			t.Errorf("%q has %d bytes, want at most the 200 of a note", reason, len(reason))
		}
		for _, text := range []string{reason, "cannot adopt [2001:db8::2]:1883: " + reason + " (and 1 more)", reason + ", and more"} {
			if got, ok := FindAbsentLAN(text); got != want || !ok {
				t.Errorf("%q gives %v, %v, want %v", text, got, ok, want)
			}
		}
	}
}

func TestOnlyPrefixesOfASiteEnterTheHubsCommands(t *testing.T) {
	const subnet = "2001:db8:21:1::/64"
	for _, text := range []string{"", subnet, "a ban", absentBegins, absentBegins + "$(reboot)", absentBegins + "2001:db8::1/64"} {
		if got, ok := FindAbsentLAN(text); ok {
			t.Errorf("%q gives %v, want nothing", text, got)
		}
	}
	for _, rest := range []string{"$(reboot)" + successorEnds, "2000::/6"} { // The second text has been cut.
		got, _ := FindAbsentLAN(absentBegins + subnet + successorBegins + rest)
		if fix := got.Fix("plant").Words; got.Successor.IsValid() || !strings.Contains(fix, `doctor" on the site`) {
			t.Errorf("the successor %q gives %v and the fix %q, want none and the site's doctor", rest, got.Successor, fix)
		}
	}
}

func FuzzFindAbsentLAN(f *testing.F) {
	f.Add(absentBegins + "2001:db8:21:1::/64" + successorBegins + "2001:db8:22:1::/64" + successorEnds)
	f.Fuzz(func(t *testing.T, text string) {
		lan, ok := FindAbsentLAN(text)
		if again, _ := FindAbsentLAN(lan.Reason()); ok && again != lan {
			t.Errorf("%q gives %v, whose reason gives %v", text, lan, again)
		}
	})
}
