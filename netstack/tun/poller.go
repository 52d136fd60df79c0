package tun

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/internal/base/cidr"
)

// pollInterval is the time between two checks for changes.
const pollInterval = 2 * time.Second

// A Poller follows the host's addresses on systems that do not announce changes, such as macOS and gVisor. It knows
// only the directly connected networks, and notices a change up to two seconds late.
type Poller struct {
	list    func() ([]net.Addr, error)
	first   HostNetworks
	closed  chan struct{}
	closing sync.Once
}

// NewPoller returns a Poller that calls list, which works like [net.InterfaceAddrs].
func NewPoller(list func() ([]net.Addr, error)) (*Poller, error) {
	p := &Poller{list: list, closed: make(chan struct{})}
	first, err := p.Networks()
	if err != nil {
		return nil, err
	}
	p.first = first
	return p, nil
}

func openPolledHost() (hostSource, error) {
	p, err := NewPoller(net.InterfaceAddrs)
	if err != nil {
		return nil, err
	}
	return p, nil
}

// Networks returns the current addresses and networks.
func (p *Poller) Networks() (n HostNetworks, err error) {
	addresses, err := p.list()
	if err != nil {
		return n, fmt.Errorf("listing the host's addresses: %w", err)
	}

	for _, a := range addresses {
		if address, err := netip.ParsePrefix(a.String()); err == nil {
			n.add(address)
		}
	}

	// gVisor lists the addresses in a random order, which must not count as a change.
	slices.SortFunc(n.Own, netip.Prefix.Compare)
	slices.SortFunc(n.Routed, netip.Prefix.Compare)
	return n, nil
}

// add records one address of an interface.
func (n *HostNetworks) add(address netip.Prefix) {
	ip := address.Addr()
	if ip.IsLoopback() {
		n.Own = append(n.Own, address.Masked())
		return
	}

	n.Own = append(n.Own, netip.PrefixFrom(ip, ip.BitLen()))
	n.Routed = append(n.Routed, address.Masked())

	// A broadcast reaches the host's own sockets too. A /31 has no broadcast address (RFC 3021).
	if ip.Is4() && address.Bits() < 31 {
		n.Own = append(n.Own, netip.PrefixFrom(cidr.Last(address), 32))
	}
}

// Watch calls changed after each change since NewPoller, one call at a time, until Close.
func (p *Poller) Watch(changed func(HostNetworks)) {
	for last := p.first; ; {
		select {
		case <-time.After(pollInterval):
		case <-p.closed:
			return
		}

		n, err := p.Networks()
		isSame := slices.Equal(n.Own, last.Own) && slices.Equal(n.Routed, last.Routed)
		if err == nil && !isSame {
			last = HostNetworks{Own: slices.Clone(n.Own), Routed: slices.Clone(n.Routed)}
			changed(n)
		}
	}
}

// Close ends Watch. It may be called more than once.
func (p *Poller) Close() error {
	p.closing.Do(func() { close(p.closed) })
	return nil
}
