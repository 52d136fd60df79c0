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

	"sheaf/netstack/internal/relay"
)

// An Interception relays one connection to the server that its client asked for. Unlike an [Upstream], it
// dials exactly once and changes no byte, so it works for every client that could reach the server directly.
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

	// Front terminates the client's TLS. If it is nil, the fields below are not used.
	Front *Server
	// ToServer returns the settings for the gateway's own handshake with the server. If it returns nil,
	// the connection is relayed without being decrypted.
	ToServer func(*tls.ClientHelloInfo) *tls.Config
	// ServerFailed is called if that handshake fails. Otherwise ClientDone gets the result of the client's.
	ServerFailed, ClientDone func(error)
}

// Intercept returns the two ends to splice for an accepted client and the socket to its server. After an
// error, it has closed the client and reset the server. The context limits the handshakes.
//
// The server's handshake comes first, so that the client gets the ALPN protocol that the server has chosen.
func Intercept(ctx context.Context, i *Interception, client relay.Stream, server *relay.Socket, from, to netip.AddrPort) (near, far relay.End, err error) {
	if i.Admit != nil {
		admitted, err := i.admit(ctx, client)
		if err != nil {
			client.Reset()
			client.Close()
			server.Reset()
			return nil, nil, err
		}
		client = admitted
	}
	if i.Front == nil {
		return relay.StreamEnd{Stream: client}, server, nil
	}
	own := i.Front.cfg.Config()
	replayed, toServer := i.readHello(ctx, own, client, server)
	if toServer == nil {
		return relay.StreamEnd{Stream: replayed}, server, nil
	}
	secured := newTLSSocketEnd(server, server.Conn, toServer)
	if err := secured.conn.HandshakeContext(ctx); err != nil {
		i.ServerFailed(err)
		client.Reset()
		client.Close()
		server.Reset()
		return nil, nil, err
	}
	if protocol := secured.conn.ConnectionState().NegotiatedProtocol; protocol != "" {
		own = own.Clone()
		own.NextProtos = []string{protocol}
	}
	session, err := i.Front.accept(ctx, own, &streamConn{stream: replayed, client: from, server: to, handshaking: true})
	i.ClientDone(err)
	if err != nil {
		client.Close()
		server.Reset()
		return nil, nil, err
	}
	return relay.StreamEnd{Stream: session}, secured, nil
}

// readHello reads a client's first bytes, and returns a stream that yields them again. The settings are nil
// unless these bytes are a ClientHello that the gateway can answer with its own settings.
func (i *Interception) readHello(ctx context.Context, own *tls.Config, client relay.Stream, server *relay.Socket) (_ relay.Stream, toServer *tls.Config) {
	stopGreeting := sync.OnceFunc(passGreeting(client, server.Conn))
	defer stopGreeting()
	flight := readFirstFlight(ctx, own, watchedStream{client, stopGreeting})
	if flight.canBeAnswered(own) {
		toServer = i.ToServer(flight.hello)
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
