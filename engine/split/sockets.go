package split

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/engine/observe"
	"sheaf/engine/split/hosttcp"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// A firewall rule may redirect the clients to a local port. Without a stack, the peer's streams are
// then connected from the host's own address.

const (
	// agreementTimeout is how long a redirected client waits for split mode before it uses packet mode.
	agreementTimeout = 3 * time.Second
	// retryInterval is the polling interval of that wait.
	retryInterval = 50 * time.Millisecond
)

var errNotCovered = errors.New("[split] does not cover the server")

// Reaches implements [hosttcp.Carrier].
func (x *Proxy) Reaches(server netip.AddrPort) bool { return x.cfg.Router.PeerOf(server) != nil }

// ServeRedirected implements [hosttcp.Carrier]. It relays a client as a stream if it can, and otherwise through
// a second socket, whose packets the host routes like any others.
func (x *Proxy) ServeRedirected(client, server netip.AddrPort, host *hosttcp.Socket) error {
	if stream := x.awaitStream(client, server); stream != nil {
		x.relaySocket(stream, host)
		return nil
	}
	far, err := x.dialInPacketMode(client.Addr(), server)
	if err != nil {
		return err
	}
	defer context.AfterFunc(x.hosts.Context(), far.Reset)()
	x.hosts.Sockets().SpliceSockets(host.End(), far.End())
	return nil
}

func (x *Proxy) pause() {
	select {
	case <-time.After(retryInterval):
	case <-x.hosts.Context().Done():
	}
}

// dialInPacketMode connects to a server for a redirected client. It records the attempt, because the
// packets do not have the client's address.
func (x *Proxy) dialInPacketMode(client netip.Addr, server netip.AddrPort) (far *hosttcp.Socket, err error) {
	p := x.cfg.Router.PeerOf(server)
	if p == nil {
		return nil, hosttcp.ErrNotBehindPeer
	}
	path := observe.Path{Direction: tunnel.Sent, Client: client, Server: server}
	p.cfg.Attempts.Record(p.now(), path, observe.Pending)
	err = localnet.FromOwnPort(func(port uint16) (err error) {
		far, err = x.dialSocket(x.hosts.Context(), port, server)
		return err
	})
	result := observe.Connected
	if err != nil {
		result = resultOf(outcomeOf(err))
	}
	p.cfg.Attempts.Record(p.now(), path, result)
	return far, err
}

// awaitStream opens a stream for a redirected client. It returns nil if the client must use packet mode.
func (x *Proxy) awaitStream(client, server netip.AddrPort) *conn {
	end := x.cfg.Clock() + agreementTimeout
	mayWait := func() bool { return x.covers(server) && x.cfg.Clock() < end && x.hosts.Context().Err() == nil }
	for ; mayWait(); x.pause() {
		p := x.cfg.Router.PeerOf(server)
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
	var host *hosttcp.Socket
	var err error
	switch {
	case !x.mayDialFromHost(server):
		err = errNotCovered
	case !x.hosts.Sockets().Admit():
		err = netstack.ErrFull
	default:
		defer x.hosts.Sockets().Release()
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
	defer context.AfterFunc(x.hosts.Context(), host.Reset)()
	c.connected()
	x.relaySocket(c, host)
}

// dialSocket connects from a port of the host, or from any if that is 0.
func (x *Proxy) dialSocket(ctx context.Context, port uint16, server netip.AddrPort) (*hosttcp.Socket, error) {
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: -1} // TCP keepalives could cross a metered link.
	if port != 0 {
		dialer.LocalAddr = &net.TCPAddr{Port: int(port)}
	}
	c, err := dialer.DialContext(ctx, "tcp", server.String())
	if err != nil {
		return nil, err
	}
	return hosttcp.NewSocket(c.(*net.TCPConn)), nil
}

func (x *Proxy) relaySocket(c *conn, host *hosttcp.Socket) {
	c.attach(host)
	defer context.AfterFunc(x.hosts.Context(), c.Reset)()
	x.hosts.Sockets().Splice(host.End(), c)
}
