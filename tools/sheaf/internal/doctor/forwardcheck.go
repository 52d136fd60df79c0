package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"time"

	"sheaf/tools/sheaf/internal/privilege"
)

const (
	// generationInterval lets the calls for all servers and subnets share one look at the generation of nftables.
	generationInterval = time.Second
	// A listing is used for listingLifetime while the generation stays the same. It is used for blindLifetime if the
	// rules can change without that, and so are the host's addresses.
	listingLifetime, blindLifetime = 10 * time.Minute, time.Minute
	// A listing may take listingTimeout. After a failure the next follows firstRetry later, and that wait doubles.
	listingTimeout, firstRetry = 5 * time.Second, 4 * time.Second
	// maxAnswers is the number of pairs of a server and a subnet that a site can have. A full table starts again.
	maxAnswers = 64 * 64
)

// NewForwardCheck returns a function that says why this host's firewall is certain to drop the connections from a
// subnet to a server in the tunnel. It returns nil if they may pass. The function is cheap while the rules do not
// change, works in a gateway that has dropped its privileges since this call, and must not be called concurrently.
// After each listing of the rules, it passes onListing the reason why some could not be read, or nil.
func NewForwardCheck(onListing func(fault error)) func(tunnel string, subnet netip.Prefix, server netip.AddrPort) error {
	h := localHost()
	h.output = func(ctx context.Context, command string) (string, error) {
		return runCommand(ctx, command, privilege.ForNetworkTool())
	}
	h.holdTableNames()
	return newForwardCheck(*h, onListing).check
}

// A forwardCheck follows the firewall of a running gateway.
type forwardCheck struct {
	host      host
	onListing func(fault error)

	// outputs has the last text that each command has listed without failing.
	outputs map[string]string
	rules   ruleset
	// The rules are listed again at listAt, or once the kernel's generation differs. It is zero if there is none.
	listAt     time.Time
	generation uint32
	// retry is the wait after the last listing, if that has failed.
	retry time.Duration

	addresses []netEntry
	// The generation is read again at lookAt, and the addresses at addressesAt.
	lookAt, addressesAt time.Time
	// answers holds what follows from the rules and the addresses.
	answers map[forwardQuestion]error
}

type forwardQuestion struct {
	tunnel string
	subnet netip.Prefix
	server netip.AddrPort
}

func newForwardCheck(h host, onListing func(error)) *forwardCheck {
	c := &forwardCheck{host: h, onListing: onListing, outputs: map[string]string{}, answers: map[forwardQuestion]error{}}
	c.host.output = func(ctx context.Context, command string) (string, error) {
		text, err := h.output(ctx, command)
		if err == nil || errors.Is(err, exec.ErrNotFound) {
			c.outputs[command] = text
		}
		return c.outputs[command], err // A failure must not change an answer.
	}
	return c
}

func (c *forwardCheck) check(tunnel string, subnet netip.Prefix, server netip.AddrPort) error {
	if now := c.host.now(); !now.Before(c.lookAt) {
		c.followRules(now)
		c.followAddresses(now)
		c.lookAt = c.host.now().Add(generationInterval)
	}
	q := forwardQuestion{tunnel, subnet, server}
	answer, ok := c.answers[q]
	if ok {
		return answer
	}
	if len(c.answers) == maxAnswers {
		clear(c.answers)
	}
	answer = c.rules.dropsForwarded(c.addresses, tunnel, subnet, server)
	c.answers[q] = answer
	return answer
}

// followRules lists the rules if they may have changed. It reads the generation first, so that a change during the
// listing causes another.
func (c *forwardCheck) followRules(now time.Time) {
	generation, err := c.host.generation()
	if err != nil {
		generation = 0
	}
	if generation == c.generation && now.Before(c.listAt) {
		return
	}
	if generation != c.generation {
		c.generation, c.retry = generation, 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), listingTimeout)
	defer cancel()
	c.rules = c.host.readRuleset(ctx, true, true)
	clear(c.answers)
	fault := c.host.unread(&c.rules)
	c.onListing(fault)

	wait := listingLifetime
	if generation == 0 || c.rules.hasLegacy {
		wait = blindLifetime
	}
	if fault == nil {
		c.retry = 0
	} else {
		c.retry = min(max(2*c.retry, firstRetry), wait)
		wait = c.retry
	}
	c.listAt = c.host.now().Add(wait)
}

// followAddresses reads the host's addresses if that is due. It keeps the earlier ones after a failure.
func (c *forwardCheck) followAddresses(now time.Time) {
	if now.Before(c.addressesAt) {
		return
	}
	c.addressesAt = now.Add(blindLifetime)
	if n, err := c.host.network(); err == nil && !slices.Equal(n.addresses, c.addresses) {
		c.addresses = n.addresses
		clear(c.answers)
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
