package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/host/hostnet"
	"sheaf/tools/sheaf/internal/clitest"
)

const (
	profileID    = "07a089f3-16de-45fb-8a32-ea8cde1c24ff"
	otherProfile = "eth0:yes:072fe98d-3eb4-40a1-8dac-e0ee8136394a\n"
	// These are the lines of NetworkManager 1.42 for a saved profile, and for one that it has derived from the interface.
	savedProfile, derivedProfile = "sheaf0:yes:" + profileID + "\n", "sheaf0:no:" + profileID + "\n"
)

func (x *trial) runNetworkManager(profiles string) {
	x.set(x.T, networkManagerState+"/devices/1", "")
	x.outputs[listProfiles] = otherProfile + profiles
}

func TestInterfaceWithoutAGatewayIsNamedOnce(t *testing.T) {
	for profiles, want := range map[string][]string{
		savedProfile:   {"NetworkManager has created sheaf0 from a saved profile", "nmcli connection delete uuid " + profileID},
		derivedProfile: {"sheaf0 already exists without a gateway", "ip link del sheaf0"},
		"":             {"sheaf0 already exists without a gateway", "ip link del sheaf0"},
	} {
		for _, name := range []string{"", "name = 'sheaf0'"} {
			x := &trial{T: t, fakeHost: newFakeHost(t)}
			x.config = strings.Replace(x.config, "[tun]", "[tun]\n"+name, 1)
			x.start() // The profile has the gateway's addresses and routes.
			x.net.Interface("sheaf0").IsTUN = true
			x.net.Interface("sheaf0").LacksCarrier = true
			x.runNetworkManager(profiles)

			out, d := x.examine(t, nil)
			clitest.WantWords(t, out, want...)
			if d.failures != 1 {
				t.Errorf("with %q and the profiles %q, got %d failures, want 1:\n%s", name, profiles, d.failures, out)
			}
		}
	}
}

func TestUnrelatedIdleInterfaceIsNoLeftover(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.net.Interfaces = append(x.net.Interfaces, hostnet.Interface{Name: "sheaf0", IsTUN: true, LacksCarrier: true})
	if out, d := x.examine(t, nil); d.failures > 0 {
		t.Errorf("got failures, want none because the gateway takes the next name:\n%s", out)
	}
}

func TestSavedProfileIsNamedBeforeTheReboot(t *testing.T) {
	for profiles, want := range map[string]string{savedProfile: "warn interface NetworkManager has saved a profile for sheaf0", derivedProfile: "ok routes"} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.start()
		x.runNetworkManager(profiles)
		if got := x.findings("running interface"); !strings.HasPrefix(got[0], want) {
			t.Errorf("with the profile %q, the findings are %q, want %q", profiles, got, want)
		}
	}
}

func TestForeignAddressOnTheInterfaceIsNamed(t *testing.T) {
	const warning = "warn address sheaf0 has the foreign address "
	for _, c := range []struct {
		address string
		isFirst bool
		want    string
	}{
		{"198.18.2.2/32", true, warning + "198.18.2.2, which this host uses"},
		{"198.18.2.2/32", false, warning + "198.18.2.2, which this host may use"},
		{"169.254.7.7/16", true, warning + "169.254.7.7, which this host may use"},
		{"2001:db8::7/64", false, warning + "2001:db8::7, which this host may use"},
		{"fe80::7/64", true, "ok routes"},
	} {
		x := &trial{T: t, fakeHost: newFakeHost(t)}
		x.start()
		at := len(x.net.Addresses)
		if c.isFirst {
			at = 0
		}
		x.net.Addresses = slices.Insert(x.net.Addresses, at, hostnet.Entry{Prefix: netip.MustParsePrefix(c.address), Interface: "sheaf0"})

		got := x.findings("running interface")
		hasFix := strings.HasSuffix(got[len(got)-1], "ip address del "+c.address+" dev sheaf0")
		if !strings.HasPrefix(got[0], c.want) || hasFix != strings.HasPrefix(c.want, warning) {
			t.Errorf("with %s as the first address: %v, the findings are %q, want %q", c.address, c.isFirst, got, c.want)
		}
	}
}

func TestSlimBuildsListenerAddressIsNotForeign(t *testing.T) {
	x := &trial{T: t, fakeHost: newFakeHost(t)}
	x.config = strings.Replace(x.config, `, "fd99::1/64"`, "", 1)
	x.start() // The interface has an IPv6 address, although the configuration has none.
	if got := x.findings("running interface"); !strings.HasPrefix(got[0], "ok routes") {
		t.Errorf("the findings are %q, want no warning", got)
	}
}
