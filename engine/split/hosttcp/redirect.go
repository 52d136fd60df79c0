package hosttcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"sheaf/netstack"
)

// acceptPause is the pause after Accept fails with an error such as EMFILE.
const acceptPause = 50 * time.Millisecond

// ErrNotBehindPeer means that the tunnel does not lead to the server of a redirected client.
var ErrNotBehindPeer = errors.New("its server is not behind a peer")

var errOwnClient = errors.New(
	"it is the gateway's own; the redirect rule in the output hook must leave out the source ports 12000 to 14999")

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

// HasRedirectPort reports whether a firewall rule may redirect clients to the terminator.
func (t *Terminator) HasRedirectPort() bool { return t.cfg.Redirect != 0 }

// AcceptRedirected serves the redirected clients, if there is a port for them, until the terminator is closed.
func (t *Terminator) AcceptRedirected() {
	for t.redirected != nil && t.ctx.Err() == nil {
		c, err := t.redirected.AcceptTCP()
		if err != nil {
			t.pause()
			continue
		}
		host := NewSocket(c)
		started := t.Go(func() {
			if err := t.serveRedirected(host); err != nil {
				t.cfg.Log.Warn("redirected connection failed", "from", c.RemoteAddr(), "err", err)
				host.Reset()
			}
		})
		if !started {
			host.Reset()
		}
	}
}

func (t *Terminator) pause() {
	select {
	case <-time.After(acceptPause):
	case <-t.ctx.Done():
	}
}

// serveRedirected finds the server of a redirected client, and passes the connection to the next stage.
func (t *Terminator) serveRedirected(host *Socket) error {
	if !t.sockets.Admit() {
		return netstack.ErrFull
	}
	defer t.sockets.Release()
	defer context.AfterFunc(t.ctx, host.Reset)()
	from, _ := host.RemoteAddr().(*net.TCPAddr)
	client := netip.AddrPortFrom(from.AddrPort().Addr().Unmap().WithZone(""), from.AddrPort().Port())
	server, err := originalDestination(host.TCPConn, client.Addr().Is4())
	if err != nil {
		return fmt.Errorf("no rule has redirected it: %w", err)
	}
	// A client that connects to the port directly has this host as its server.
	if t.cfg.IsOwn(server.Addr()) || server.Addr().IsLoopback() || !t.cfg.Handlers().Carrier.Reaches(server) {
		return ErrNotBehindPeer
	}
	if t.IsGateway(client) {
		return errOwnClient
	}
	if t.offer(redirectedRequest{t, client, server, host}) {
		return nil
	}
	return t.cfg.Handlers().Carrier.ServeRedirected(client, server, host)
}

// A redirectedRequest stands for a client that the kernel has already accepted.
type redirectedRequest struct {
	owner          *Terminator
	client, server netip.AddrPort
	host           *Socket
}

// Addrs implements [netstack.Request].
func (r redirectedRequest) Addrs() (client, server netip.AddrPort) { return r.client, r.server }

// Accept implements [netstack.Request].
func (r redirectedRequest) Accept() (netstack.Stream, error) {
	return r.owner.streamOf(r.host, func() {}), nil
}

// Refuse implements [netstack.Request].
func (r redirectedRequest) Refuse(error) { r.host.Reset() }

// WhileWanted implements [Request]. The client is connected already, and so has no attempt to give up.
func (redirectedRequest) WhileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}
