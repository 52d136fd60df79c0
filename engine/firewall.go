package engine

import (
	"cmp"
	"net/netip"
	"sync/atomic"
)

// firewall is what the program around the gateway knows about the host's firewall.
type firewall struct {
	// check may be nil. It does not change once the gateway runs.
	check func(tunnel string, subnet netip.Prefix, server netip.AddrPort) error
	// fault is nil until SetFirewallFault is called.
	fault atomic.Pointer[string]
}

// currentFault returns why the firewall cannot be read, or "".
func (f *firewall) currentFault() string { return *cmp.Or(f.fault.Load(), new(string)) }

func (f *firewall) isUnread() bool { return f.currentFault() != "" }

// SetForwardCheck sets a function that says why the host's firewall would drop the connections from a subnet to a server
// behind the named TUN interface, or returns nil. A site leaves such connections to an adopted server on their direct
// path. SetForwardCheck must be called before [Gateway.Run], and the function is not called concurrently.
func (g *Gateway) SetForwardCheck(check func(tunnel string, subnet netip.Prefix, server netip.AddrPort) error) {
	g.firewall.check = check
}

// SetFirewallFault records why the check of [Gateway.SetForwardCheck] cannot read the host's firewall, or nil if it
// can. The site passes the reason on to its hubs, and goes on adopting servers for as long as their devices come
// through. SetFirewallFault never blocks, so the check itself may call it.
func (g *Gateway) SetFirewallFault(err error) {
	var fault string
	if err != nil {
		fault = err.Error()
	}
	before := g.firewall.fault.Swap(&fault)
	if before == nil && fault == "" || before != nil && *before == fault {
		return
	}
	if err != nil {
		g.log.Warn("cannot read the firewall, which may block the devices of adopted servers", "err", err, "fix", "sudo sheaf doctor")
	}
	if g.site != nil {
		g.site.settings.Wake()
	}
}
