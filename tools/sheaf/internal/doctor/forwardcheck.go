package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"sheaf/tools/sheaf/internal/privilege"
)

const (
	// A running gateway lists the firewall's rules at most once in listingLifetime, and waits for listingTimeout.
	listingLifetime, listingTimeout = 30 * time.Second, 5 * time.Second
)

// NewForwardCheck returns a function that says why this host's firewall is certain to drop the connections from a
// subnet to a server in the tunnel. It returns nil if they may pass, or if the rules cannot be read. The function
// works in a gateway that has dropped its privileges, and must not be called concurrently.
func NewForwardCheck() func(tunnel string, subnet netip.Prefix, server netip.AddrPort) error {
	h := localHost()
	h.output = func(ctx context.Context, command string) (string, error) {
		return runCommand(ctx, command, privilege.ForNetworkTool())
	}
	var rules ruleset
	var addresses []netEntry
	var listed time.Time
	return func(tunnel string, subnet netip.Prefix, server netip.AddrPort) error {
		if time.Since(listed) >= listingLifetime {
			ctx, cancel := context.WithTimeout(context.Background(), listingTimeout)
			defer cancel()
			rules, addresses, listed = h.readRuleset(ctx, true, true), nil, time.Now()
			if n, err := h.network(); err == nil {
				addresses = n.addresses
			}
		}
		return rules.dropsForwarded(addresses, tunnel, subnet, server)
	}
}

// dropsForwarded returns an error if a forward chain is certain to drop new connections from a subnet to a server in
// the tunnel. The host's addresses show the subnet's interface.
func (s *ruleset) dropsForwarded(addresses []netEntry, tunnel string, subnet netip.Prefix, server netip.AddrPort) error {
	a := arrival{protocol: "tcp", port: int(server.Port()), v6: server.Addr().Is6(), egress: tunnel, from: subnet, to: server.Addr()}
	isOnLink := func(own netEntry) bool { return own.prefix.Bits() <= subnet.Bits() && own.prefix.Overlaps(subnet) }
	if i := slices.IndexFunc(addresses, isOnLink); i >= 0 {
		a.iface = addresses[i].iface
	}
	all := slices.Concat(s.iptables, s.nft)
	for _, c := range all {
		if c.forward && (c.isDualStack() || c.isIPv6() == a.v6) && a.isDroppedBy(c, all) {
			return fmt.Errorf("chain %s of %s does not forward from %v to %s", c.name, c.table, subnet, tunnel)
		}
	}
	return nil
}
