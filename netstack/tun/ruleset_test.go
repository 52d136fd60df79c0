//go:build linux

package tun

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/netstack/internal/nettest"
)

// The kernel removes the first rule that has all the selectors of a request, which may be a narrower one than was meant.
func TestRuleSetChangesInOnePassWithoutAGap(t *testing.T) {
	nettest.EnterNamespace(t)
	kernel, err := openRouteSocket()
	must(t, err)
	defer kernel.close()
	events, err := openRouteSocket(unix.RTNLGRP_IPV4_RULE)
	must(t, err)
	defer events.close()

	var choices []rule
	for _, r := range []rule{steeringRule(steeringTables+3, adopted4.Addr()), serverRule(steeringTables+3, adopted4)} {
		for _, r := range []rule{r, r.withSource(sources4[0]), r.withSource(sources4[1])} {
			choices = append(choices, r, r.withSourcePorts(directPorts), r.forOwnPackets())
		}
	}

	random := rand.New(rand.NewPCG(1, 2))
	copies := map[rule]int{}
	for range 200 {
		random.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
		set := ruleSet{wanted: choices[:random.IntN(len(choices))], owns: rule.belongsToSteering}
		must(t, set.update(kernel))

		events.pending(func(m syscall.NetlinkMessage) {
			r, _ := parseRule(m.Data)
			if m.Header.Type == unix.RTM_NEWRULE {
				copies[r]++
				return
			}
			copies[r]--
			if copies[r] == 0 && slices.Contains(set.wanted, r) {
				t.Fatalf("the wanted rule %+v was gone for a moment", r)
			}
		})

		listed, err := kernel.listRules()
		must(t, err)
		if got := slices.DeleteFunc(listed, func(r rule) bool { return !set.owns(r) }); len(got) != len(set.wanted) || !set.isInEffect(got) {
			t.Fatalf("got the rules %+v, want %+v", got, set.wanted)
		}
	}
}

// An exception copies the selector of another program's rule, so each condition must survive a listing.
func TestRulesAreListedAsTheyWereAdded(t *testing.T) {
	nettest.EnterNamespace(t)
	kernel, err := openRouteSocket()
	must(t, err)
	defer kernel.close()

	ipCommand(t, "rule add pref 7 not from 10.1.0.0/24 to 10.2.0.9 tos 0x10 fwmark 0x200/0x3f00 iif lan oif vpn uidrange 0-9 "+
		"ipproto udp sport 53 dport 1883-1884 lookup 52 suppress_prefixlength 0")
	want := rule{family: unix.AF_INET, priority: 7, action: unix.FR_ACT_TO_TBL, table: 52, minBits: 1, selector: selector{
		from: netip.MustParsePrefix("10.1.0.0/24"), to: netip.MustParsePrefix("10.2.0.9/32"),
		in: "lan", out: "vpn", mark: 0x200, mask: 0x3f00, tos: 0x10, proto: unix.IPPROTO_UDP,
		sourcePorts: onlyPort(53), ports: portRange{1883, 1884}, users: userRange{0, 9}, hasUsers: true, isInverted: true,
	}}
	must(t, kernel.addRule(want))

	listed, err := kernel.listRules()
	must(t, err)
	if got := listed[1:3]; got[0] != want || got[1] != want {
		t.Errorf("got %+v, want %+v twice", got, want)
	}
}

func TestUnknownConditionOnlyWidensAnException(t *testing.T) {
	const fraDSCP = 25
	r := rule{family: unix.AF_INET, action: unix.FR_ACT_TO_TBL, table: 52, selector: selector{in: "lan", ports: onlyPort(1883)}}
	inverted := r
	inverted.isInverted = true
	for name, test := range map[string]struct {
		message []byte
		want    selector
	}{
		"DSCP":          {appendAttribute(r.message(), fraDSCP, []byte{10}), r.selector},
		"inverted DSCP": {appendAttribute(inverted.message(), fraDSCP, []byte{10}), selector{}},
		"port mask":     {appendAttribute(r.message(), fraPortMask, []byte{0xF0, 0xF0}), selector{in: "lan"}},
	} {
		if got, _ := parseRule(test.message); !got.isPartial || got.widened() != test.want {
			t.Errorf("%s: got %+v, want a partial rule that widens to %+v", name, got, test.want)
		}
	}
}

func FuzzParseRule(f *testing.F) {
	f.Add(markRule(steeringTables+3, adopted4).withSource(sources4[1]).asJump().message())
	f.Add(serverRule(steeringTables+3, adopted6).withSourcePorts(exitPorts(0)).asExit(exit{sources6[0].Addr(), 52}).message())
	f.Fuzz(func(t *testing.T, m []byte) {
		r, ok := parseRule(m)
		again, _ := parseRule(r.message())
		again.isPartial = r.isPartial
		if ok && again != r {
			t.Errorf("%+v became %+v", r, again)
		}
	})
}
