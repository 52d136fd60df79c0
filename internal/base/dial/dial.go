// Package dial connects to a host that may have several addresses, without waiting for dead ones
// (RFC 8305). It leaves some file descriptors to the rest of the process.
package dial

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// attemptDelay is the time between attempts to connect to a host's addresses (RFC 8305 section 5).
const attemptDelay = 250 * time.Millisecond

type dialFunc func(ctx context.Context, address string) (net.Conn, error)

// TCP opens a TCP connection to HOST:PORT. It tries the host's addresses in parallel, each
// attemptDelay after the last. net.Dialer would wait for a dead address for up to half its timeout.
func TCP(ctx context.Context, address string) (net.Conn, error) {
	addrs, port, err := Lookup(ctx, address)
	if err != nil {
		return nil, err
	}
	return TCPFrom(ctx, addrs, port, nil)
}

// Lookup returns the addresses of HOST:PORT in the order in which to try them, and the port.
func Lookup(ctx context.Context, address string) (addrs []netip.Addr, port string, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, "", &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}

	var found []netip.Addr
	switch literal, notIP := netip.ParseAddr(host); {
	case notIP == nil:
		found = []netip.Addr{literal}
	case host == "":
		found = []netip.Addr{netip.IPv4Unspecified()}
	default:
		if found, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host); err != nil {
			return nil, "", &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
	}

	for _, a := range found {
		addrs = append(addrs, Destination(a))
		if a == netip.IPv6Unspecified() { // As in package net, this address stands for both IP versions.
			addrs = append(addrs, Destination(netip.IPv4Unspecified()))
		}
	}
	return alternateFamilies(addrs), port, nil
}

// Destination returns the address that a socket reaches if it connects to a. For an unspecified address, that is loopback.
func Destination(a netip.Addr) netip.Addr {
	a = a.Unmap()
	switch a {
	case netip.IPv4Unspecified():
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	case netip.IPv6Unspecified():
		return netip.IPv6Loopback()
	}
	return a
}

// TCPFrom is like [TCP] for a result of [Lookup]. sources has the source address for each of addrs for which the kernel
// must not choose one.
func TCPFrom(ctx context.Context, addrs []netip.Addr, port string, sources map[netip.Addr]netip.Addr) (net.Conn, error) {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		dialer := net.Dialer{Control: SpareDescriptors}
		server, _ := netip.ParseAddrPort(address) // The dialer reports an invalid address.
		if source := sources[server.Addr()]; source.IsValid() {
			dialer.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))
			dialer.Control = func(network, address string, socket syscall.RawConn) error {
				deferPort(socket)
				return SpareDescriptors(network, address, socket)
			}
		}
		return dialer.DialContext(ctx, "tcp", address)
	}
	if len(addrs) == 1 {
		return dial(ctx, net.JoinHostPort(addrs[0].String(), port))
	}
	return dialFirst(ctx, dial, addrs, port)
}

// alternateFamilies interleaves IPv4 and IPv6 addresses, starting with the family of the first one
// (RFC 8305 section 4).
func alternateFamilies(addrs []netip.Addr) (out []netip.Addr) {
	var preferred, other []netip.Addr
	for _, a := range addrs {
		a = a.Unmap()
		if a.Is4() == addrs[0].Unmap().Is4() {
			preferred = append(preferred, a)
		} else {
			other = append(other, a)
		}
	}
	for len(preferred) > 0 && len(other) > 0 {
		out = append(out, preferred[0], other[0])
		preferred = preferred[1:]
		other = other[1:]
	}
	return append(append(out, preferred...), other...)
}

// dialFirst returns the first connection that succeeds, or else the first error. A failed attempt
// starts the next one at once.
func dialFirst(ctx context.Context, dial dialFunc, addrs []netip.Addr, port string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	var winner net.Conn
	var firstErr error
	for running := 0; ; {
		var next <-chan time.Time
		if len(addrs) > 0 && (ctx.Err() == nil || (running == 0 && winner == nil)) {
			address := net.JoinHostPort(addrs[0].String(), port)
			go func() {
				c, err := dial(ctx, address)
				results <- result{c, err}
			}()
			addrs = addrs[1:]
			running++
			next = time.After(attemptDelay)
		}
		if running == 0 {
			break
		}
		select {
		case <-next:
		case r := <-results:
			running--
			switch {
			case r.err != nil:
				firstErr = cmp.Or(firstErr, r.err)
			case winner == nil:
				winner = r.conn
				cancel()
			default:
				r.conn.Close()
			}
		}
	}
	if winner == nil {
		return nil, firstErr
	}
	return winner, nil
}
