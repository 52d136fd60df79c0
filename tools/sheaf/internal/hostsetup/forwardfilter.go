package hostsetup

import (
	"context"
	"fmt"
	"strings"

	"sheaf/engine/host/forwarding"
	"sheaf/internal/base/lazyregexp"
	"sheaf/tools/sheaf/internal/base/display"
)

// Where the kernel's settings cannot keep the uplink's neighbours out, the user gets a command line that loads a filter
// and only then changes the setting. It saves neither, because a reboot must not keep the setting without the filter.

// filterTable returns the nftables family and name of the filter's table.
func filterTable(v forwarding.Version) string {
	if v == forwarding.IPv4 {
		return "ip sheaf"
	}
	return "ip6 sheaf"
}

func (h *Host) filterLine(v forwarding.Version, rules string, settings []setting) string {
	table := fmt.Sprintf("table %s { chain forward { type filter hook forward priority 0; %s}; }", filterTable(v), rules)
	return h.RootLine("nft "+display.ShellQuote(table), sysctlWrite(settings))
}

// filteredGlobal returns the command line that turns the global setting on, but only for the needed interfaces and replies.
func (f Forwarding) filteredGlobal() string {
	var rules strings.Builder
	rules.WriteString("policy drop; ct state established,related accept; ")
	for _, name := range f.Interfaces {
		fmt.Fprintf(&rules, "iifname %q accept; ", name)
	}
	return f.host.filterLine(f.version, rules.String(), f.settings())
}

// ForwardReplies returns the command line that lets an uplink forward the replies to the LANs' connections, and nothing else.
func (f Forwarding) ForwardReplies(uplink string) string {
	rule := fmt.Sprintf("iifname %q ct state invalid,new,untracked drop; ", uplink)
	return f.host.filterLine(f.version, rule, f.settings(uplink))
}

// repliesRule matches the rule of [Forwarding.ForwardReplies], as nft lists it.
var repliesRule = lazyregexp.New(`iifname "([^"]+)" ct state`)

// undoFilters returns the step that turns off what the filters guard, and then deletes them.
func (h *Host) undoFilters(ctx context.Context) step {
	s := step{heading: "Stop forwarding unless another program needs that, and also remove the command that enables it at boot"}
	for _, v := range []forwarding.Version{forwarding.IPv4, forwarding.IPv6} {
		listing := h.Query(ctx, "nft list table "+filterTable(v))
		if listing == "" {
			continue
		}
		guarded := v.Global
		if m := repliesRule().FindStringSubmatch(listing); m != nil {
			guarded = v.Setting(m[1])
		}
		s.commands = append(s.commands, h.RootLine(sysctlWrite([]setting{{guarded, "0"}}), "nft delete table "+filterTable(v)))
	}
	return s
}
