//go:build linux

package tun

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// This file resets the server's end of a client's direct connection.
//
// A raw socket would need CAP_NET_RAW, and rp_filter drops a LAN's packet that is written to the interface. However,
// CAP_NET_ADMIN lets a TCP socket take any address, and in repair mode it takes over a connection without a handshake.
// Closing that socket sends the reset.
//
// A window probe precedes the reset. If the sequence number is wrong or the reset is lost, the server answers with the
// number that it expects. Whichever host has the source address then sends a reset with that number.

// These are the values of TCP_REPAIR_QUEUE.
const (
	receiveQueue = 1
	sendQueue    = 2
)

var (
	errUnknownRoute = errors.New("the connection may have taken another route, such as one for a firewall mark")
	errNoRepair     = errors.New("the kernel does not allow TCP_REPAIR")
)

// ResetDirect resets a steered server's end of a connection, along the route that the client's own packets would take.
// It sends nothing if it cannot be sure of that route, or if the kernel refuses.
//
// Only sheaf itself needs this.
func (t *Interface) ResetDirect(c DirectConn) error {
	t.routing.Lock()
	defer t.routing.Unlock()

	rule, err := t.prepareReset(c)
	if err == nil {
		err = t.kernel.addRule(rule)
	}
	if err == nil {
		err = cmp.Or(sendReset(c), t.kernel.removeRule(rule))
	}
	if err != nil {
		return fmt.Errorf("resetting the connection from %v to %v: %w", c.Source, c.Server, err)
	}
	return nil
}

// prepareReset returns the rule that gives the host's own packets of a connection the route of its client.
func (t *Interface) prepareReset(c DirectConn) (rule, error) {
	r, err := t.routeOfClient(c.Client, c.Server)
	if err != nil {
		return rule{}, err
	}
	if !t.hasTaken(c, r) {
		return rule{}, errUnknownRoute
	}

	source := c.Source.Addr()
	if source != c.Client && !t.isOwnRoute(r, c.Server) {
		err = t.routeAnswers(c.Server, exit{source: source, table: r.table})
	}
	toServer := serverRule(t.steeringTable(), c.Server)
	return toServer.withSourcePorts(onlyPort(c.Source.Port())).asExit(exit{source: source, table: r.table}), err
}

// routeOfClient returns the route that a client's packets would take to a steered server without steering.
func (t *Interface) routeOfClient(client netip.Addr, server netip.AddrPort) (route, error) {
	if t.closed {
		return route{}, os.ErrClosed
	}
	f, err := t.flowOfClient(client, server)
	if err != nil {
		return route{}, err
	}

	r, err := t.kernel.lookUp(server.Addr(), f)
	if err == nil && r.link == t.index {
		err = unix.ENETUNREACH
	}
	return r, err
}

// hasTaken reports whether a connection is known to have taken a route. The kernel has chosen that route without a
// firewall mark, and for the gateway's user, so the connection's packets may have had another one.
func (t *Interface) hasTaken(c DirectConn, r route) bool {
	source := c.Source.Addr()
	if source != c.Client || t.isLocal(source) { // NAT and the host's sockets take the address of their interface.
		return t.hasAddress(r.link, source)
	}
	selectors, err := t.hiddenSelectors(source)
	return err == nil && !slices.ContainsFunc(selectors, func(s flow) bool { return s.mark != 0 })
}

func (t *Interface) hasAddress(link int, a netip.Addr) bool {
	device := &netlink.Device{Index: link}
	addresses, _ := t.handle.AddrList(device, family(a)) // An interrupted list may still have the address.
	return slices.ContainsFunc(addresses, func(own netlink.Addr) bool { return own.IP.Equal(a.AsSlice()) })
}

// routeAnswers makes the host's own resets from a NAT address take that address's table for as long as a server is
// steered. They would otherwise leave beside the client's VPN. It replaces an entry whose address is gone.
func (t *Interface) routeAnswers(server netip.AddrPort, e exit) error {
	direct := t.steered[server].direct
	if slices.Contains(direct.answers[:], e) {
		return nil
	}

	index := slices.IndexFunc(direct.answers[:], t.isUnused)
	if index < 0 {
		return errTooManyExits
	}

	direct.answers[index] = e
	return t.setDirectRules(server, direct)
}

// sendReset sends the window probe and the reset. It fails if one of the host's sockets has the connection.
func sendReset(c DirectConn) error {
	fd, err := unix.Socket(family(c.Server.Addr()), unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd) // This sends the reset, but nothing while the socket is in repair mode.

	if err := beginRepair(fd); err != nil {
		return err
	}

	set := func(option, value int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, option, value) }
	err = cmp.Or(
		set(unix.TCP_REPAIR_QUEUE, sendQueue),
		set(unix.TCP_QUEUE_SEQ, int(int32(c.Next))),
		set(unix.TCP_REPAIR_QUEUE, receiveQueue),
		set(unix.TCP_QUEUE_SEQ, int(int32(c.Acked))),
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TRANSPARENT, 1), // It applies to IPv6 too.
		unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}),
		unix.Bind(fd, socketAddress(c.Source)),
	)
	if err != nil {
		return err
	}

	if err := unix.Connect(fd, socketAddress(c.Server)); err != nil {
		return err
	}
	return set(unix.TCP_REPAIR, unix.TCP_REPAIR_OFF) // This sends the window probe.
}

// beginRepair puts a socket into repair mode. It reads the option back, because a sandbox may accept an option that it
// lacks, and the socket would then open a new connection.
func beginRepair(fd int) error {
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON); err != nil {
		return fmt.Errorf("%w: %w", errNoRepair, err)
	}
	if mode, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR); err != nil || mode == 0 {
		return errNoRepair
	}
	return nil
}

func socketAddress(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}
