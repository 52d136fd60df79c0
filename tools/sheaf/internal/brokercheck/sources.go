package brokercheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/status"
)

// maxSources limits the sites' subnets from which a server is tested, apart from one tunnel address.
const maxSources = 4

// SourceSuspects lists the usual causes of a [SourceError], apart from the firewall.
const SourceSuspects = `this host's policy rules ("ip rule"), the interface that the broker is bound to, and any list of addresses in the broker or its proxy`

// A Hub is a running gateway that can make TLS handshakes from its sites' addresses.
type Hub interface {
	TryTLS(ctx context.Context, client netip.Addr, server netip.AddrPort, serverName string) (status.Trial, error)
}

// A SourceError says that a server on the hub's host serves the hub's own address, but not that of a site.
type SourceError struct {
	Source netip.Addr
	Trial  status.Trial
}

func (e *SourceError) Error() string {
	return fmt.Sprintf("%v accepts the hub's own address and not the site's address %v (%s)",
		e.Trial.Server, e.Source, describeFailure(&e.Trial))
}

// TrySources tests whether device_addresses works, given the addresses of one server on the hub's host. It returns
// nil if a handshake from each sampled address of the sites has succeeded. An error other than a [*SourceError] means
// that the test has shown nothing.
func TrySources(
	ctx context.Context, hub Hub, sites []status.PeerSummary, servers []netip.AddrPort, serverName string,
) error {
	var attempts []func() error
	for _, server := range servers {
		for _, source := range sampleSources(sites, server.Addr()) {
			attempts = append(attempts, func() error { return trySource(ctx, hub, source, server, serverName) })
		}
	}
	if len(attempts) == 0 {
		return errors.New("no connected site has an address from which to test the broker")
	}
	errs := make([]error, len(attempts))
	var all sync.WaitGroup
	for i, attempt := range attempts {
		all.Go(func() { errs[i] = attempt() })
	}
	all.Wait()
	for _, err := range errs {
		if _, isRefusal := errors.AsType[*SourceError](err); isRefusal {
			return err
		}
	}
	return cmp.Or(errs...)
}

func trySource(ctx context.Context, hub Hub, source netip.Addr, server netip.AddrPort, serverName string) error {
	t, err := hub.TryTLS(ctx, source, server, serverName)
	if err != nil || t.Outcome == status.OutcomeConnected {
		return err
	}
	own, err := hub.TryTLS(ctx, netip.Addr{}, server, serverName)
	if err != nil {
		return err
	}
	if own.Outcome != status.OutcomeConnected {
		return fmt.Errorf("%v does not accept the hub's own address either (%s)", server, describeFailure(&own))
	}
	return &SourceError{Source: source, Trial: t}
}

// sampleSources returns one tunnel address and the first address of some subnets, in the IP version of a server. A
// host may treat the two kinds differently. An absent site is left out, because the host may have no route to it.
func sampleSources(sites []status.PeerSummary, server netip.Addr) []netip.Addr {
	var gateways, lans []netip.Addr
	for i := range sites {
		for _, p := range sites[i].Allowed {
			switch a := p.Masked().Addr(); {
			case sites[i].State != status.ConditionUp || a.Is4() != server.Is4() || !a.IsGlobalUnicast():
			case slices.Contains(sites[i].Addresses, a):
				gateways = append(gateways, a)
			case p.IsSingleIP():
				lans = append(lans, a)
			default:
				lans = append(lans, a.Next())
			}
		}
	}
	return slices.Concat(lans[:min(len(lans), maxSources)], gateways[:min(len(gateways), 1)])
}

func describeFailure(t *status.Trial) string {
	switch t.Outcome {
	case status.OutcomeSilent:
		return "no answer arrives"
	case status.OutcomeRefused:
		return "the connection is refused"
	}
	return t.Error
}
