package split

import (
	"errors"

	"sheaf/engine/split/hosttcp"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

// This file relays connections at the client's end.

var errNoStream = errors.New("split mode cannot carry another connection")

// Serve implements [hosttcp.Carrier]. It answers a client's SYN as its server would, and relays the connection.
func (x *Proxy) Serve(r hosttcp.Request) {
	client, server := r.Addrs()
	syn := stream.Key{Local: client, Remote: server}
	termination, terminates := x.cfg.TLS[server]
	if terminates {
		server = termination.To
	}
	p := x.cfg.Router.PeerOf(server)
	if p == nil {
		r.Refuse(system.EHOSTUNREACH)
		return
	}
	if netstack.HasStack && termination.Passthrough {
		// The server cannot be asked yet, because the ClientHello decides which stream to open.
		x.terminateClient(r, termination, func() *conn { return p.clients.open(client, server, true) })
		return
	}
	ctx, cancel := r.WhileWanted(x.hosts.Context())
	x.consulting.Store(syn, nil)
	asked, err := p.clients.consult(ctx, request{client: client, server: server, terminatesTLS: terminates})
	x.consulting.Delete(syn)
	cancel()
	if err != nil {
		r.Refuse(err)
		return
	}
	// The stream of a trusted server is opened only after the client's handshake.
	open := func() (c *conn) {
		c = asked
		asked = nil
		if c == nil {
			c = p.clients.open(client, server, terminates)
		}
		return c
	}
	if netstack.HasStack && terminates {
		x.terminateClient(r, termination, open)
	} else {
		x.relayClient(r, open)
	}
	if asked != nil { // The client has given up, or has failed its TLS handshake.
		asked.Close()
	}
}

func (x *Proxy) relayClient(r hosttcp.Request, open func() *conn) {
	host, err := hosttcp.Accept(r)
	if err != nil {
		return
	}
	c := open()
	if c == nil {
		host.Reset()
		host.Close()
		return
	}
	x.relay(c, host)
}

func (x *Proxy) terminateClient(r netstack.Request, t Termination, open func() *conn) {
	client, server := r.Addrs()
	var c *conn
	decrypted := func(host netstack.Stream) (netstack.Stream, error) {
		c = open()
		return attached(c, host)
	}
	var encrypted func(netstack.Stream) (netstack.Stream, error)
	if p := x.cfg.Router.PeerOf(server); t.Passthrough && p != nil {
		encrypted = func(host netstack.Stream) (netstack.Stream, error) {
			return attached(p.clients.open(client, server, false), host)
		}
	}
	x.hosts.Stack().ServeOrPassTLS(x.hosts.Context(), r, t.Front, decrypted, encrypted)
	if c != nil && c.wasRejected() {
		t.Rejected(client)
	}
}

// attached returns a new connection with its host, or an error if it is nil.
func attached(c *conn, host netstack.Stream) (netstack.Stream, error) {
	if c == nil {
		return nil, errNoStream
	}
	c.attach(host.(hosttcp.Conn))
	return c, nil
}
