package vm

import (
	"errors"
	"net/netip"

	"sheaf/engine/config"
	"sheaf/netstack/firsthop"
	"sheaf/netstack/link"
	"sheaf/netstack/vsock"
)

// backend is the gateway's side of a guest's NIC or vsock device.
type backend interface {
	status() backendStatus
	close() error
}

// backendStatus holds the state and counters of one backend.
type backendStatus struct {
	link.Status
	// vsock is zero for a NIC.
	vsock vsock.StreamStatus
}

// opener creates backends.
type opener struct {
	Host
	router *firsthop.Router
	// mtu applies to NICs. Zero selects the default.
	mtu int
}

func (o *opener) open(p *config.VMPort) (backend, error) {
	if p.Kind() == config.KindVsock {
		return openVsock(p, o.Host)
	}
	l, err := o.link(p)
	if err != nil {
		return nil, err
	}
	if err := o.router.Plug(p.Name, l,
		firsthop.PortConfig{MAC: p.HardwareAddr(), Addresses: p.Addresses()}); err != nil {
		return nil, err
	}
	return &nicBackend{p.Name, o.router, l}, nil
}

// nicBackend attaches a NIC to the router, which owns the link.
type nicBackend struct {
	name   string
	router *firsthop.Router
	link   link.Link
}

func (b *nicBackend) status() backendStatus { return backendStatus{Status: b.link.Status()} }

func (b *nicBackend) close() error {
	// A router that has stopped has already closed and forgotten its links.
	if err := b.router.Unplug(b.name); !errors.Is(err, firsthop.ErrUnknown) {
		return err
	}
	return nil
}

// vsockBackend attaches a vsock device, and adds the guest's addresses to the userspace stack.
type vsockBackend struct {
	name      string
	host      Host
	addresses []netip.Addr
}

func openVsock(p *config.VMPort, host Host) (backend, error) {
	b := &vsockBackend{name: p.Name, host: host}
	for _, a := range p.Addresses() {
		if err := host.Stack.AddAddress(a); err != nil {
			b.removeAddresses()
			return nil, err
		}
		b.addresses = append(b.addresses, a)
	}
	if err := host.Vsock.Plug(p.Name, vsock.PortConfig{CID: p.CID, Path: p.Path(), Dial: p.Dial}); err != nil {
		b.removeAddresses()
		return nil, err
	}
	return b, nil
}

func (b *vsockBackend) removeAddresses() {
	for _, a := range b.addresses {
		_ = b.host.Stack.RemoveAddress(a) // The stack is known to have the address.
	}
}

func (b *vsockBackend) status() backendStatus {
	s, _ := b.host.Vsock.Port(b.name)
	return backendStatus{s.Status, s.StreamStatus}
}

func (b *vsockBackend) close() error {
	defer b.removeAddresses()
	return b.host.Vsock.Unplug(b.name)
}
