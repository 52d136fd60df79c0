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
	return TCPFrom(ctx, address, func(netip.Addr) netip.Addr { return netip.Addr{} })
}

// TCPFrom is like [TCP], but calls sourceFor with each address that it tries. The kernel chooses the source address if
// the result is invalid.
func TCPFrom(ctx context.Context, address string, sourceFor func(server netip.Addr) netip.Addr) (net.Conn, error) {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		dialer := net.Dialer{Control: SpareDescriptors}
		server, _ := netip.ParseAddrPort(address) // The dialer reports an invalid address.
		if source := sourceFor(server.Addr()); source.IsValid() {
			dialer.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))
			dialer.Control = func(network, address string, socket syscall.RawConn) error {
				deferPort(socket)
				return SpareDescriptors(network, address, socket)
			}
		}
		return dialer.DialContext(ctx, "tcp", address)
	}
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return dial(ctx, address)
	}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return dialFirst(ctx, dial, alternateFamilies(addrs), port)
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
