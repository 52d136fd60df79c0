package split

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"sheaf/engine/internal/monitor"
	"sheaf/engine/internal/probe"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// With Config.Redirect, a firewall rule redirects the clients to a local port. Without a stack, the peer's streams are
// then connected from the host's own address.

const (
	// agreementTimeout is how long a redirected client waits for split mode before it uses packet mode.
	agreementTimeout = 3 * time.Second
	// retryInterval is the polling interval of that wait.
	// It is also the pause after Accept fails with an error such as EMFILE.
	retryInterval = 50 * time.Millisecond
)

var (
	errNotBehindPeer = errors.New("its server is not behind a peer")
	errOwnClient     = errors.New("it is the gateway's own; the rule in the output hook must leave out its source ports, see docs/split.md")
	errNotCovered    = errors.New("[split] does not cover the server")
)

// ListenRedirected opens the port to which a firewall rule redirects clients, on all addresses.
func ListenRedirected(port uint16) (*net.TCPListener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false) // Such a socket does not report its original destination.
	l, err := config.Listen(context.Background(), "tcp", fmt.Sprintf(":%d", port))
	if err != nil {
		return nil, fmt.Errorf("redirect = %d: %w", port, err)
	}
	return l.(*net.TCPListener), nil
}

// AcceptRedirected serves the redirected clients, if there is a port for them, until the proxy is closed.
func (x *Proxy) AcceptRedirected() {
	for x.redirected != nil && x.ctx.Err() == nil {
		c, err := x.redirected.AcceptTCP()
		if err != nil {
			x.pause()
			continue
		}
		host := newSocket(c)
		started := x.start(func() {
			if err := x.serveRedirected(c, host); err != nil {
				x.cfg.Log.Warn("redirected connection failed", "from", c.RemoteAddr(), "err", err)
				host.Reset()
			}
		})
		if !started {
			host.Reset()
		}
	}
}

func (x *Proxy) pause() {
	select {
	case <-time.After(retryInterval):
	case <-x.ctx.Done():
	}
}

// serveRedirected relays a client as a stream if it can, and otherwise through a second socket, whose
// packets the host routes like any others.
func (x *Proxy) serveRedirected(c *net.TCPConn, host *socket) error {
	if !x.sockets.Admit() {
		return netstack.ErrFull
	}
	defer x.sockets.Release()
	defer context.AfterFunc(x.ctx, host.Reset)()
	from, _ := c.RemoteAddr().(*net.TCPAddr)
	client := netip.AddrPortFrom(from.AddrPort().Addr().Unmap().WithZone(""), from.AddrPort().Port())
	server, err := originalDestination(c, client.Addr().Is4())
	if err != nil {
		return fmt.Errorf("no rule has redirected it: %w", err)
	}
	// A client that connects to the port directly has this host as its server.
	p := x.peerOf(server)
	if x.cfg.IsOwn(server.Addr()) || server.Addr().IsLoopback() || p == nil {
		return errNotBehindPeer
	}
	if x.isOwnConnection(client) {
		return errOwnClient
	}
	if x.cfg.ServeAdopted != nil && x.cfg.ServeAdopted(x.ctx, redirectedRequest{x, client, server, host}) {
		return nil
	}
	if stream := x.awaitStream(client, server); stream != nil {
		x.relaySocket(stream, host)
		return nil
	}
	far, err := x.dialInPacketMode(client.Addr(), server)
	if err != nil {
		return err
	}
	defer context.AfterFunc(x.ctx, far.Reset)()
	x.sockets.SpliceSockets(host.end, far.end)
	return nil
}

// dialInPacketMode connects to a server for a redirected client. It records the attempt, because the
// packets do not have the client's address.
func (x *Proxy) dialInPacketMode(client netip.Addr, server netip.AddrPort) (far *socket, err error) {
	p := x.peerOf(server)
	if p == nil {
		return nil, errNotBehindPeer
	}
	path := monitor.Path{Direction: tunnel.Sent, Client: client, Server: server}
	p.cfg.Attempts.Record(p.now(), path, monitor.Pending)
	err = probe.FromOwnPort(func(port uint16) (err error) {
		far, err = x.dialSocket(x.ctx, port, server)
		return err
	})
	result := monitor.Connected
	if err != nil {
		result = resultOf(outcomeOf(err))
	}
	p.cfg.Attempts.Record(p.now(), path, result)
	return far, err
}

// isOwnConnection reports whether a client is the gateway itself, and not another program on its host.
func (x *Proxy) isOwnConnection(client netip.AddrPort) bool {
	return x.cfg.IsOwn(client.Addr()) && probe.IsOwnPort(client.Port())
}

// awaitStream opens a stream for a redirected client. It returns nil if the client must use packet mode.
func (x *Proxy) awaitStream(client, server netip.AddrPort) *conn {
	for end := x.cfg.Clock() + agreementTimeout; x.covers(server) && x.cfg.Clock() < end && x.ctx.Err() == nil; x.pause() {
		p := x.peerOf(server)
		if p == nil {
			return nil
		}
		p.cfg.Wake()
		switch verdict := p.clients.admit(x.cfg.Clock(), client, server); {
		case verdict == Pass:
			return nil
		case verdict == Open && p.clients.canOpenNow(client, server):
			return p.clients.open(client, server, false)
		}
	}
	return nil
}

// mayDialFromHost reports whether the gateway may connect to a server from the host's own address,
// on the peer's behalf. Such a connection bypasses the firewall rules for the tunnel, so the server must be covered
// by this gateway's own configuration.
func (x *Proxy) mayDialFromHost(server netip.AddrPort) bool {
	return x.coversByOwnFile(server) && server.Addr().IsGlobalUnicast() && !server.Addr().Is4In6()
}

// connectSocket is connectServer without a stack.
func (x *Proxy) connectSocket(c *conn, client, server netip.AddrPort) {
	var host *socket
	var err error
	switch {
	case !x.mayDialFromHost(server):
		err = errNotCovered
	case !x.sockets.Admit():
		err = netstack.ErrFull
	default:
		defer x.sockets.Release()
		err = c.dialInSlot(func(ctx context.Context) (err error) {
			host, err = x.dialSocket(ctx, 0, server)
			return err
		})
	}
	if err != nil {
		x.cfg.Log.Warn("split connection failed", "peer", c.peer.cfg.Name, "from", client, "to", server, "err", err)
		c.fail(err)
		return
	}
	defer context.AfterFunc(x.ctx, host.Reset)()
	c.connected()
	x.relaySocket(c, host)
}

// dialSocket connects from a port of the host, or from any if that is 0.
func (x *Proxy) dialSocket(ctx context.Context, port uint16, server netip.AddrPort) (*socket, error) {
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: -1} // TCP keepalives could cross a metered link.
	if port != 0 {
		dialer.LocalAddr = &net.TCPAddr{Port: int(port)}
	}
	c, err := dialer.DialContext(ctx, "tcp", server.String())
	if err != nil {
		return nil, err
	}
	return newSocket(c.(*net.TCPConn)), nil
}

func (x *Proxy) relaySocket(c *conn, host *socket) {
	c.attach(host)
	defer context.AfterFunc(x.ctx, c.Reset)()
	x.sockets.Splice(host.end, c)
}
