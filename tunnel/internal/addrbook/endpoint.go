package addrbook

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
)

// maxAddresses is how many of a name's addresses are used. The rest are ignored.
const maxAddresses = 4

// A Resolver looks up host names, as [net.Resolver] does.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// An Endpoint is a configured host and port, with the addresses that it is known to have.
// The address that worked last is kept whatever DNS does, so reconnecting never waits for it.
type Endpoint struct {
	host    string // It is empty if the endpoint is an IP address.
	port    uint16
	lookups chan struct{} // It holds a token while a lookup runs.

	mu    sync.Mutex
	addrs []netip.AddrPort // The best address comes first. The slice is replaced, never modified.
}

// NewEndpoint returns the endpoint for a valid host:port. It starts with the address in
// last if that was reached through the same endpoint.
func NewEndpoint(hostPort string, last Entry) *Endpoint {
	host, port, _ := net.SplitHostPort(hostPort)
	n, _ := strconv.ParseUint(port, 10, 16)
	e := &Endpoint{host: host, port: uint16(n), lookups: make(chan struct{}, 1)}
	if ip, err := netip.ParseAddr(host); err == nil {
		e.host = ""
		e.addrs = []netip.AddrPort{e.address(ip)}
	} else if last.Endpoint == hostPort && last.Remote.IsValid() {
		e.addrs = []netip.AddrPort{last.Remote}
	}
	return e
}

// address returns the address from which a listener at ip replies. As in package net, the
// unspecified address stands for the local host.
func (e *Endpoint) address(ip netip.Addr) netip.AddrPort {
	ip = ip.Unmap()
	switch ip {
	case netip.IPv4Unspecified():
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case netip.IPv6Unspecified():
		ip = netip.IPv6Loopback()
	}
	return netip.AddrPortFrom(ip, e.port)
}

// Addresses returns the known addresses, best first. The caller must not modify them.
func (e *Endpoint) Addresses() []netip.AddrPort {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.addrs
}

// Resolve looks the name up and returns the addresses that were not known before. Lookups
// run one at a time. A failure leaves the known addresses as they are.
func (e *Endpoint) Resolve(ctx context.Context, r Resolver) (added []netip.AddrPort, err error) {
	if e.host == "" {
		return nil, nil
	}
	select {
	case e.lookups <- struct{}{}:
		defer func() { <-e.lookups }()
	case <-ctx.Done():
		return nil, &net.DNSError{Name: e.host, Err: "no answer", IsTimeout: true}
	}
	ips, err := r.LookupNetIP(ctx, "ip", e.host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, &net.DNSError{Name: e.host, Err: "no such host", IsNotFound: true}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	addrs := slices.Clone(e.addrs[:min(len(e.addrs), 1)])
	for _, ip := range ips[:min(len(ips), maxAddresses)] {
		if a := e.address(ip); !slices.Contains(addrs, a) {
			addrs = append(addrs, a)
			if !slices.Contains(e.addrs, a) {
				added = append(added, a)
			}
		}
	}
	e.addrs = addrs
	return added, nil
}

// Promote moves an address that has answered to the front.
func (e *Endpoint) Promote(a netip.AddrPort) { e.move(a, 0) }

// Demote moves an address at which a handshake has failed to the back.
func (e *Endpoint) Demote(a netip.AddrPort) { e.move(a, maxAddresses) }

func (e *Endpoint) move(a netip.AddrPort, to int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if i := slices.Index(e.addrs, a); i >= 0 {
		rest := slices.Delete(slices.Clone(e.addrs), i, i+1)
		e.addrs = slices.Insert(rest, min(to, len(rest)), a)
	}
}
