package hostsetup

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/host/forwarding"
	"sheaf/engine/host/hostnet"
	"sheaf/tools/sheaf/internal/clitest"
)

const lanForwards = "net/ipv4/conf/lan/forwarding"

// connect gives the host interfaces, each as its name and its addresses or routes. The name ppp is that of a modem, and
// the name "-" stands for the gateway's unreachable routes.
func (h *fakeHost) connect(interfaces ...string) {
	n := &hostnet.Network{Interfaces: []hostnet.Interface{{Name: "lo", IsLoopback: true}, {Name: "sit0", IsPointToPoint: true}}}
	for _, text := range interfaces {
		words := strings.Fields(text)
		name, isFallback := words[0], words[0] == "-"
		if isFallback {
			name = ""
		} else {
			n.Interfaces = append(n.Interfaces, hostnet.Interface{Name: name, IsUp: len(words) > 1, IsPointToPoint: name == "ppp"})
		}
		for _, word := range words[1:] {
			p := netip.MustParsePrefix(word)
			n.Routes = append(n.Routes, hostnet.Entry{Prefix: p.Masked(), Interface: name, IsFallback: isFallback})
		}
	}
	h.Network = func() (*hostnet.Network, error) { return n, nil }
}

// newClosedHost has an uplink and a LAN, and forwards nothing.
func newClosedHost(t *testing.T, hasIPv6Setting bool, contents map[string]string) *fakeHost {
	contents["/proc/sys/"+forwarding.IPv4.Global] = "0"
	contents["/proc/sys/"+forwarding.IPv6.Global] = "0"
	for _, name := range []string{"all", "default", "lan", "wan"} {
		contents["/proc/sys/"+forwarding.IPv4.Setting(name)] = "0"
		if hasIPv6Setting {
			contents["/proc/sys/"+forwarding.IPv6.Setting(name)] = "0"
		}
	}
	h := newFakeHost(t, contents)
	h.connect("lan 10.2.0.1/24 fd02::1/64", "wan 192.0.2.2/24 0.0.0.0/0 ::/0")
	return h
}

func TestInterfacesThatForward(t *testing.T) {
	const wan = "wan 192.0.2.2/24 0.0.0.0/0"
	for name, c := range map[string]struct {
		lan        string
		interfaces []string
		want       string // It has the interfaces, and the LANs without one.
	}{
		"a router":             {"10.2.0.0/24", []string{wan, "lan 10.2.0.1/24", "office 10.3.0.1/24"}, "[sheaf0 lan] []"},
		"beside the router":    {"192.0.2.0/24", []string{wan, "office 10.3.0.1/24"}, "[sheaf0 wan] []"},
		"one server":           {"10.2.0.10/32", []string{wan + " 10.0.0.0/8", "lan 10.2.0.1/24"}, "[sheaf0 lan] []"},
		"several segments":     {"10.2.0.0/16", []string{wan, "a 10.2.0.1/24", "b 10.9.0.1/24 10.2.7.0/24"}, "[sheaf0 a b] []"},
		"a modem's network":    {"10.2.0.0/24", []string{"wan 10.64.3.7/8 0.0.0.0/0", "lan 10.2.0.1/24"}, "[sheaf0 lan] []"},
		"an uplink's lease":    {"10.2.0.0/24", []string{"wan 10.2.0.57/24 0.0.0.0/0", "lan 10.2.0.1/24"}, "[sheaf0 lan] []"},
		"a lease in the LAN":   {"10.2.0.0/16", []string{"wan 10.2.3.7/24 0.0.0.0/0", "lan 10.2.0.1/16"}, "[sheaf0 lan] []"},
		"the uplink's segment": {"10.2.0.0/16", []string{"wan 10.2.0.1/24 0.0.0.0/0", "lan 10.2.9.1/24"}, "[sheaf0 wan lan] []"},
		"a part of the uplink": {"192.0.2.0/24", []string{wan, "shim 192.0.2.192/27"}, "[sheaf0 wan shim] []"},
		"a container's bridge": {"172.16.0.0/12", []string{"wan 172.31.0.5/20 0.0.0.0/0", "docker0 172.17.0.1/16"}, "[sheaf0 wan docker0] []"},
		"a modem's address":    {"10.0.0.0/8", []string{"ppp 10.64.64.64/32 0.0.0.0/0", "lan 10.2.0.1/24"}, "[sheaf0 lan] []"},
		"the Internet":         {"0.0.0.0/0", []string{"ppp 10.64.64.64/32 0.0.0.0/0"}, "[sheaf0 ppp] []"},
		"a cloud's other zone": {"10.2.0.0/24", []string{wan}, "[sheaf0 wan] []"},
		"an unplugged LAN":     {"10.2.0.0/24", []string{wan, "lan"}, "[sheaf0] [10.2.0.0/24]"},
		"no network":           {"10.2.0.0/24", nil, "[sheaf0] [10.2.0.0/24]"},
		"another site":         {"10.77.1.0/24", []string{wan + " 10.0.0.0/8", "- 10.77.0.0/16"}, "[sheaf0] []"},
		"the other version":    {"fd02::/64", []string{wan, "lan fd02::1/64"}, "[sheaf0] []"},
	} {
		h := newFakeHost(t, nil)
		h.connect(c.interfaces...)
		f := h.PlanForwarding(h.ReadNetwork(), forwarding.IPv4, "", []netip.Prefix{netip.MustParsePrefix(c.lan)})
		if got := fmt.Sprint(f.Interfaces, f.Unplaced); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// wantUplinkClosed fails if a packet from the uplink would be forwarded.
func (h *fakeHost) wantUplinkClosed(t *testing.T) {
	t.Helper()
	for _, v := range []forwarding.Version{forwarding.IPv4, forwarding.IPv6} {
		if v.IsOn(h.Root, "wan") || v.IsOn(h.Root, "default") {
			t.Errorf("the uplink forwards %v", v)
		}
	}
}

func TestForwardingIsSavedAndUndone(t *testing.T) {
	// Not even root can write below a file.
	for file, contents := range map[string]map[string]string{SysctlFile: {}, forwarding.RuntimeFile: {"/etc": ""}} {
		h := newClosedHost(t, true, contents)
		text, _, err := h.prepare(t, "/data/sheaf.toml", true)
		clitest.Must(t, err)
		h.wantUplinkClosed(t)
		if got := forwarding.Saved(h.Root); len(got) != 6 || !h.Has(file) || !forwarding.IPv6.IsOn(h.Root, "lan") {
			t.Errorf("saved %q, want the LAN, its stand-in and the tunnel for each version in %s", got, file)
		}
		if got, want := strings.Contains(text, "until the next reboot"), file != SysctlFile; got != want {
			t.Errorf("with %s, got:\n%s", file, text)
		}
		text, _, _ = h.prepare(t, "/data/sheaf.toml", false)
		if strings.Contains(text, "forwarding") {
			t.Errorf("a second run prints:\n%s", text)
		}

		clitest.Must(t, h.PlanUndo(t.Context(), Former{Tunnel: "sheaf0"}).Apply())
		want := []string{lanForwards, forwarding.IPv6.Setting("lan")}
		if got := forwarding.Saved(h.Root); !slices.Equal(got, want) {
			t.Errorf("beside another gateway, a purge leaves %q, want %q", got, want)
		}
		var out strings.Builder
		u := h.PlanUndo(t.Context(), Former{Tunnel: "sheaf1", OwnsSysctl: true})
		clitest.Must(t, u.Apply())
		u.Write(&out)
		clitest.WantWords(t, out.String(), "sysctl -w "+want[0]+"=0", "sysctl -w "+want[1]+"=0")
		if h.Has(file) {
			t.Errorf("the last purge leaves %s", file)
		}

		// The kernel still has the settings, but a reboot would lose them.
		text, _, _ = h.prepare(t, "/data/sheaf.toml", false)
		clitest.WantWords(t, text, "echo "+lanForwards+"=1")
	}
}

func TestStandInsAreSavedOnlyWhereNeeded(t *testing.T) {
	const tunnel, anyLAN, anyUplink = "net/ipv4/conf/sheaf0/forwarding=1\n", "sheaf0:lans", "sheaf0:uplink"
	for name, c := range map[string]struct {
		lan, saved string
		want       []string
	}{
		"a router":              {"10.2.0.0/24", "", []string{anyLAN}},
		"beside the router":     {"192.0.2.0/24", "", []string{anyLAN, anyUplink}},
		"a further LAN":         {"10.2.0.0/24", tunnel, nil},
		"a LAN that comes late": {"10.3.0.0/24", tunnel, []string{anyLAN}},
	} {
		h := newClosedHost(t, true, map[string]string{SysctlFile: c.saved})
		enable, _ := h.forwarding(Gateway{LANs: []netip.Prefix{netip.MustParsePrefix(c.lan)}})
		_, err := enable.apply()
		clitest.Must(t, err)

		var got []string
		for _, s := range forwarding.Saved(h.Root) {
			if strings.Contains(s, ":") {
				got = append(got, forwarding.InterfaceOf(s))
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: saved the stand-ins %q, want %q", name, got, c.want)
		}
	}
}

func TestOverlappingUplinkIsNamed(t *testing.T) {
	h := newClosedHost(t, true, map[string]string{})
	h.connect("lan 10.2.0.1/24", "wan 10.2.0.57/24 0.0.0.0/0")
	text, _, err := h.prepare(t, "/data/sheaf.toml", true)
	clitest.Must(t, err)
	h.wantUplinkClosed(t)
	clitest.WantWords(t, text, "The uplink wan does not forward IPv4", "echo net/ipv4/conf/wan/forwarding=1")
}

func TestLineWithZeroIsRespected(t *testing.T) {
	const saved = "net/ipv4/conf/sheaf0/forwarding=1\n" + lanForwards + "=1\n" + lanForwards + "=0\n"
	for _, isApplied := range []bool{true, false} {
		h := newClosedHost(t, true, map[string]string{SysctlFile: saved})
		if !isApplied {
			clitest.WriteText(t, h.File("/proc/sys/"+lanForwards), "1")
		}
		g := Gateway{LANs: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")}}
		if enable, _ := h.forwarding(g); enable.apply != nil {
			t.Errorf("the set-up asks %q about a LAN that is turned off", enable.question)
		}
		if notes := h.closedInterfaces(g); (len(notes) == 1) != isApplied {
			t.Errorf("got the notes %q, want one: %v", notes, isApplied)
		}
	}
}

func TestPurgeNamesTheInterfaceToWhichALANHasMoved(t *testing.T) {
	h := newClosedHost(t, true, map[string]string{SysctlFile: "net/ipv4/conf/sheaf0/forwarding=1\n"})
	clitest.WriteText(t, h.File("/proc/sys/"+lanForwards), "1")
	var out strings.Builder
	former := Former{Tunnel: "sheaf0", OwnsSysctl: true, LANs: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")}}
	h.PlanUndo(t.Context(), former).Write(&out)
	clitest.WantWords(t, out.String(), "sysctl -w "+lanForwards+"=0")
}

func TestPurgeDeletesTheGatewaysRecord(t *testing.T) {
	record := forwarding.RecordPath("", "sheaf0")
	h := newClosedHost(t, true, map[string]string{record: "{}"})
	clitest.Must(t, h.PlanUndo(t.Context(), Former{Tunnel: "sheaf0"}).Apply())
	if h.Has(record) {
		t.Errorf("a purge leaves %s", record)
	}
}

func TestRulesForALaterDocker(t *testing.T) {
	const in, out = "-i sheaf0 -o lan0 -d 10.2.0.0/24 -j ACCEPT\n", "-i lan0 -o sheaf0 -s 10.2.0.0/24 -j ACCEPT\n"
	for name, c := range map[string]struct {
		key, value string
		want       int // It counts the rules below the heading.
	}{
		"no firewall":      {"iptables-save", "", 2},
		"an open chain":    {"iptables-save", "*filter\n:FORWARD ACCEPT\n", 2},
		"pasted before":    {"iptables-save", "*filter\n:FORWARD ACCEPT\n-A FORWARD " + in + "-A FORWARD " + out, 0},
		"a closed chain":   {"iptables-save", "*filter\n:FORWARD DROP\n", 0},
		"ufw":              {"env LC_ALL=C ufw status", "Status: active", 0},
		"forwards already": {"/proc/sys/" + forwarding.IPv4.Global, "1", 0},
	} {
		contents := map[string]string{"/proc/sys/" + forwarding.IPv4.Global: "0"}
		contents[c.key] = c.value
		var text strings.Builder
		g := Gateway{Listen: 4747, LANs: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")}}
		_, forDocker := newFakeHost(t, contents).firewall(t.Context(), g)
		forDocker.write(&text)

		if len(forDocker.commands) != c.want {
			t.Errorf("%s: got %q, want %d rules", name, forDocker.commands, c.want)
		}
		if want := "iptables -I FORWARD " + in + "    sudo iptables -I FORWARD " + out; c.want > 0 && !strings.HasSuffix(text.String(), want) {
			t.Errorf("%s: got %q, want it to end in %q", name, &text, want)
		}
	}
}

func TestOldKernelNeedsAFilterForIPv6(t *testing.T) {
	h := newClosedHost(t, false, map[string]string{"nft list table ip6 sheaf": "table"})
	text, _, err := h.prepare(t, "/data/sheaf.toml", true)
	clitest.Must(t, err)
	h.wantUplinkClosed(t)
	clitest.WantWords(t, text,
		`policy drop; ct state established,related accept; iifname "sheaf0" accept; iifname "lan" accept; }; }' && sudo sysctl -w net/ipv6/conf/all/forwarding=1`)

	var out strings.Builder
	h.PlanUndo(t.Context(), Former{OwnsSysctl: true}).Write(&out)
	clitest.WantWords(t, out.String(), "all/forwarding=0 && sudo nft delete table ip6 sheaf")
}

func TestFurtherLANs(t *testing.T) {
	for lan, want := range map[string]string{
		"10.2.0.0/24": "Enable IP forwarding on lan, sheaf0",
		"10.3.0.0/24": "Only if the LAN lies behind the default router, let wan forward",
	} {
		h := newClosedHost(t, true, map[string]string{})
		g := Gateway{LANs: []netip.Prefix{netip.MustParsePrefix(lan)}}
		var out strings.Builder
		h.MissingSteps(t.Context(), g).Write(&out)
		clitest.WantWords(t, out.String(), want)

		clitest.WriteText(t, h.File("/proc/sys/"+forwarding.IPv4.Global), "1")
		if names := h.MissingSteps(t.Context(), g).Names(); len(names) > 0 {
			t.Errorf("a host that forwards already still needs %q", names)
		}
	}
}

func TestUplinkForwardsRepliesOnlyBehindItsFilter(t *testing.T) {
	const rule = `iifname "wan" ct state invalid,new,untracked drop`
	h := newClosedHost(t, true, map[string]string{"nft list table ip sheaf": rule})
	line := h.PlanForwarding(h.ReadNetwork(), forwarding.IPv4, "", nil).ForwardReplies("wan")
	clitest.WantWords(t, line, rule+"; }; }' && sudo sysctl -w net/ipv4/conf/wan/forwarding=1")

	var out strings.Builder
	h.PlanUndo(t.Context(), Former{OwnsSysctl: true}).Write(&out)
	clitest.WantWords(t, out.String(), "net/ipv4/conf/wan/forwarding=0 && sudo nft delete table ip sheaf")
}
