package tun

import (
	"fmt"
	"net/netip"
)

// A Detour describes packets that a policy rule (ip-rule(8)) keeps away from the route that the
// main table has for them.
type Detour struct {
	Prefix netip.Prefix // Prefix is the route that is bypassed.
	To     netip.Addr   // To is an affected address in Prefix.
	// From and In are the source and the interface of forwarded packets. In is empty for the host's own.
	From netip.Addr
	In   string
	// Out is the interface by which the packets leave. It is empty if they are discarded.
	Out   string
	Table uint32
	// Priority is that of the rule that discards the packets, or zero if it is not known.
	Priority uint32
	// Fix has the commands that add the rules to restore the route, separated by " && ".
	Fix string

	// mark is the firewall mark that the packets need, or zero.
	mark uint32
}

// MayBeIntended reports whether a rule discards the packets of only some senders, as a filter does.
func (d Detour) MayBeIntended() bool { return d.Out == "" && (d.In != "" || d.mark != 0) }

// String describes the detour without its fix.
func (d Detour) String() string {
	packets := fmt.Sprintf("this host's packets to %v", d.To)
	if d.In != "" {
		packets = fmt.Sprintf("packets from %v on %s to %v", d.From, d.In, d.To)
	}
	if d.mark != 0 {
		packets += fmt.Sprintf(" with the firewall mark %#x", d.mark)
	}

	switch {
	case d.Out == "" && d.Priority != 0:
		return fmt.Sprintf("the ip rule with priority %d overrides the route for %v: %s are discarded",
			d.Priority, d.Prefix, packets)
	case d.Out == "":
		return fmt.Sprintf("an ip rule overrides the route for %v: %s are discarded", d.Prefix, packets)
	}
	return fmt.Sprintf("an ip rule overrides the route for %v: %s leave by %s (table %d), outside the tunnel",
		d.Prefix, packets, d.Out, d.Table)
}
