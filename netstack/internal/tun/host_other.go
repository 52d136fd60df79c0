//go:build !linux

package tun

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// hostPoll is the interval at which addresses are checked for changes.
const hostPoll = 2 * time.Second

// A Host reports this machine's addresses and directly connected networks.
type Host struct {
	first  HostNetworks
	closed chan struct{}
	once   sync.Once
}

// OpenHost returns the Host.
func OpenHost(*Interface) (h *Host, err error) {
	h = &Host{closed: make(chan struct{})}
	if h.first, err = h.Networks(); err != nil {
		return nil, err
	}
	return h, nil
}

// Networks returns the current addresses and networks.
func (*Host) Networks() (n HostNetworks, err error) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return n, fmt.Errorf("listing the host's addresses: %w", err)
	}

	for _, a := range addresses {
		switch p, err := netip.ParsePrefix(a.String()); {
		case err != nil:
		case p.Addr().IsLoopback():
			n.Own = append(n.Own, p.Masked())
		default:
			n.Own = append(n.Own, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
			n.Routed = append(n.Routed, p.Masked())
		}
	}
	return n, nil
}

// Watch calls changed, never twice at a time, after each change since OpenHost, and
// returns after Close.
func (h *Host) Watch(changed func(HostNetworks)) {
	for last := h.first; ; {
		select {
		case <-time.After(hostPoll):
		case <-h.closed:
			return
		}

		n, err := h.Networks()
		isSame := slices.Equal(n.Own, last.Own) && slices.Equal(n.Routed, last.Routed)
		if err == nil && !isSame {
			last = HostNetworks{Own: slices.Clone(n.Own), Routed: slices.Clone(n.Routed)}
			changed(n)
		}
	}
}

// Close ends Watch. It may be called more than once.
func (h *Host) Close() error {
	h.once.Do(func() { close(h.closed) })
	return nil
}
