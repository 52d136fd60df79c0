package tlsproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/relay"
)

// An Interception relays one connection to the server that its client asked for. Unlike an [Upstream], it
// changes no byte, so it works for every client that could reach the server directly. It dials a second time if
// its own TLS handshake has used the first connection in vain.
type Interception struct {
	// Context resets the connection when it ends.
	Context context.Context
	// Dial connects to the server.
	Dial func(context.Context) (net.Conn, error)
	// Report is called once: with nil when the server has accepted, or with the reason why it has not.
	Report func(error)

	// Admit decides from the ClientHello whether a client may be relayed. It gets nil if the client has sent something
	// else, and is not called for one that sends nothing. No byte passes before that. It may be nil.
	Admit func(*tls.ClientHelloInfo) error

	// Delegate lets another gateway terminate the client's TLS, and may be nil. It is called before the client is read,
	// and may call secure once, for the gateway's own handshake with the server. The last flight of that handshake
	// waits until Delegate returns. It reports whether the client's stream now carries the decrypted bytes.
	// An error means that the client has sent nothing.
	Delegate func(
		ctx context.Context, secure func(*tls.Config) (tls.ConnectionState, error),
	) (isDecrypted bool, err error)
	// Passed learns why a connection stays encrypted, unless ToServer has decided that. The reason is nil without a
	// Front. Ended is called last, even if the connection was never set up. Both may be nil.
	Passed func(reason error)
	Ended  func()
	// Watch returns the stream to relay in place of the client's, once the handshakes have ended. It may be nil.
	Watch func(client relay.Stream, isDecrypted bool) relay.Stream

	// Front terminates the client's TLS. If it is nil, the fields below are not used.
	Front *Server
	// ToServer returns the settings for the gateway's own handshake with the server. If it returns nil,
	// the connection is relayed without being decrypted.
	ToServer func(*tls.ClientHelloInfo) *tls.Config
	// ToClient returns the settings for the client's handshake, given the server's. If it is nil, they are the Front's.
	ToClient func(*tls.ConnectionState) (*tls.Config, error)
	// ServerFailed is called if the server's handshake or ToClient fails. The connection then stays encrypted, unless
	// the server has been dialled twice. Otherwise ClientDone gets the result of the client's.
	ServerFailed, ClientDone func(error)

	// ServerAsked learns that the server asks the gateway for a certificate. ClientCertificate is then called after the
	// client's handshake, and returns the one to present, which may be empty. Its error resets the connection before
	// the server gets any of the client's bytes. If both are nil, the settings for the handshake answer the request.
	ServerAsked       func(*tls.CertificateRequestInfo)
	ClientCertificate func() (*tls.Certificate, error)
}

// Ends are the two ends of an intercepted connection.
type Ends struct {
	Client, Server relay.End
	// Sessions counts the TLS sessions that the gateway has for them.
	Sessions int
}

// An Accepted is a client that has been accepted, with the socket to its server.
type Accepted struct {
	Client   relay.Stream
	Server   *relay.Socket
	From, To netip.AddrPort
	// Timeout limits the handshakes. It starts again after the ClientHello, or after a client's
	// handshake with another gateway.
	Timeout time.Duration
}

// Intercept returns the two ends to splice. After an error, it has reset the client and the server. The client gets
// no alert, because the server might not have objected, and some clients never connect again after one.
func Intercept(ctx context.Context, i *Interception, a Accepted) (Ends, error) {
	p := &interceptor{Interception: i, client: a.Client, server: a.Server, from: a.From, to: a.To, timeout: a.Timeout}
	ends, err := p.run(ctx)
	if err != nil {
		a.Client.Reset()
		a.Client.Close()
		p.server.Reset()
	}
	return ends, err
}

// An interceptor sets up one connection.
type interceptor struct {
	*Interception
	client       relay.Stream
	server       *relay.Socket
	from, to     netip.AddrPort
	timeout      time.Duration
	hasRedialled bool
}

// limit returns a context for handshakes that begin now.
func (p *interceptor) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, p.timeout, system.ETIMEDOUT)
}

func (p *interceptor) run(unlimited context.Context) (_ Ends, err error) {
	ctx, cancel := p.limit(unlimited)
	defer cancel()
	if p.Admit != nil {
		if p.client, err = p.admit(ctx, p.client); err != nil {
			return Ends{}, err
		}
	}
	if p.Delegate != nil {
		handshake, err := p.delegate(ctx)
		if err != nil {
			return Ends{}, err
		}
		if handshake != nil {
			return p.finishDelegated(unlimited, handshake)
		}
	}
	var toServer *tls.Config
	if p.Front == nil {
		p.pass(nil)
	} else {
		p.client, toServer = p.readHello(ctx, p.Front.cfg.Config(), p.client, p.server)
	}
	if toServer == nil {
		return p.untouched(), nil
	}
	return p.terminate(unlimited, toServer)
}

func (p *interceptor) untouched() Ends {
	return Ends{Client: p.clientEnd(p.client, false), Server: p.server}
}

func (i *Interception) clientEnd(client relay.Stream, isDecrypted bool) relay.End {
	if i.Watch != nil {
		return watchedEnd{relay.StreamEnd{Stream: i.Watch(client, isDecrypted)}, client}
	}
	return relay.StreamEnd{Stream: client}
}

// delegate returns the held handshake with the server if another gateway has terminated the client's TLS. Otherwise it
// leaves a socket on which nothing has been sent.
func (p *interceptor) delegate(ctx context.Context) (handshake *heldHandshake, err error) {
	stopGreeting := sync.OnceFunc(passGreeting(p.client, p.server.Conn))
	isDecrypted, err := p.Delegate(ctx, func(cfg *tls.Config) (_ tls.ConnectionState, err error) {
		stopGreeting()
		handshake, err = beginHandshake(ctx, p.server, cfg, p.ServerAsked)
		return handshake.state, err
	})
	stopGreeting()
	if handshake == nil {
		return nil, nil
	}
	if isDecrypted {
		return handshake, nil
	}
	handshake.stop()
	if err != nil {
		return nil, err
	}
	return nil, p.redial(ctx)
}

// finishDelegated returns the ends for a client whose handshake with another gateway has ended.
func (p *interceptor) finishDelegated(ctx context.Context, handshake *heldHandshake) (Ends, error) {
	ctx, cancel := p.limit(ctx)
	defer cancel()
	secured, err := p.finish(ctx, handshake)
	if err != nil {
		return Ends{}, err
	}
	return Ends{Client: p.clientEnd(p.client, true), Server: secured, Sessions: 1}, nil
}

// finish completes the handshake with the server, once the client's has ended.
func (p *interceptor) finish(ctx context.Context, handshake *heldHandshake) (_ *tlsSocketEnd, err error) {
	defer handshake.stop()
	var certificate *tls.Certificate
	if handshake.isAsked {
		if certificate, err = p.ClientCertificate(); err != nil {
			return nil, err
		}
	}
	return handshake.finish(ctx, certificate)
}

// redial replaces a socket that the gateway's own handshake has used.
func (p *interceptor) redial(ctx context.Context) error {
	p.server.Reset()
	conn, err := p.Dial(ctx)
	if err == nil {
		p.server = relay.NewSocket(conn)
		p.hasRedialled = true
	}
	return err
}

// terminate performs both handshakes. The server's begins first, so that the client gets the server's choices, and
// ends last.
func (p *interceptor) terminate(ctx context.Context, toServer *tls.Config) (Ends, error) {
	ctx, cancel := p.limit(ctx) // The ClientHello may have waited behind the client's earlier upload.
	defer cancel()
	handshake, err := beginHandshake(ctx, p.server, toServer, p.ServerAsked)
	defer handshake.stop()
	own := p.Front.cfg.Config()
	if err == nil && p.ToClient != nil {
		own, err = p.ToClient(&handshake.state)
	}
	if err != nil {
		return p.passAfter(ctx, err)
	}
	if protocol := handshake.state.NegotiatedProtocol; protocol != "" {
		own = own.Clone()
		own.NextProtos = []string{protocol}
	}
	session, err := p.Front.accept(ctx, own, &streamConn{
		stream:      p.client,
		client:      p.from,
		server:      p.to,
		handshaking: true,
		isHolding:   true,
	})
	p.ClientDone(err)
	if err != nil {
		return Ends{}, err
	}
	secured, err := p.finish(ctx, handshake)
	if err != nil {
		p.Front.active.Add(-1)
		return Ends{}, err
	}
	return Ends{Client: p.clientEnd(session, true), Server: secured, Sessions: 2}, nil
}

// passAfter leaves a connection encrypted after the gateway's own handshake has failed. The client has got nothing yet.
func (p *interceptor) passAfter(ctx context.Context, failure error) (Ends, error) {
	p.ServerFailed(failure)
	if p.hasRedialled || p.redial(ctx) != nil {
		return Ends{}, failure
	}
	p.pass(failure)
	return p.untouched(), nil
}

func (i *Interception) pass(reason error) {
	if i.Passed != nil {
		i.Passed(reason)
	}
}

// readHello reads a client's first bytes, and returns a stream that yields them again. The settings are nil
// unless these bytes are a ClientHello that the gateway can answer with its own settings.
func (i *Interception) readHello(
	ctx context.Context, own *tls.Config, client relay.Stream, server *relay.Socket,
) (_ relay.Stream, toServer *tls.Config) {
	stopGreeting := sync.OnceFunc(passGreeting(client, server.Conn))
	defer stopGreeting()
	flight := readFirstFlight(ctx, own, watchedStream{client, stopGreeting})
	if err := flight.checkAnswerable(own); err == nil {
		toServer = i.ToServer(flight.hello)
	} else if len(flight.bytes) > 0 {
		i.pass(err)
	}
	return flight.replay(client), toServer
}

// admit returns the client's stream if [Interception.Admit] accepts its first bytes.
func (i *Interception) admit(ctx context.Context, client relay.Stream) (relay.Stream, error) {
	flight := readFirstFlight(ctx, new(tls.Config), client)
	if len(flight.bytes) == 0 {
		return nil, io.EOF
	}
	return flight.replay(client), i.Admit(flight.hello)
}

// passGreeting copies what a server sends before its client has spoken, such as the INFO line of NATS. The
// socket may be used again once stop has returned.
func passGreeting(client relay.Stream, server net.Conn) (stop func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		buf := make([]byte, 1024)
		for {
			n, err := server.Read(buf)
			if n > 0 && client.Send(buf[:n]) != nil {
				return
			}
			switch {
			case err == io.EOF:
				_ = client.CloseWrite() // The relay finds a broken stream again.
			case err != nil && !errors.Is(err, os.ErrDeadlineExceeded):
				client.Reset()
			}
			if err != nil {
				return
			}
		}
	}()
	return func() {
		server.SetReadDeadline(time.Now())
		<-done
		server.SetReadDeadline(time.Time{})
	}
}
