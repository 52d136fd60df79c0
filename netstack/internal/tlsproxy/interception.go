package tlsproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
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

	// Front terminates the client's TLS. If it is nil, the fields below are not used.
	Front *Server
	// ToServer returns the settings for the gateway's own handshake with the server. If it returns nil,
	// the connection is relayed without being decrypted.
	ToServer func(*tls.ClientHelloInfo) *tls.Config
	// ServerFailed is called if that handshake fails. Otherwise ClientDone gets the result of the client's.
	ServerFailed, ClientDone func(error)
}

// Intercept returns the two ends to splice for an accepted client and the socket to its server. After an
// error, it has closed both. The context limits the handshakes.
//
// The server's handshake comes first, so that the client gets the ALPN protocol that the server has chosen.
func Intercept(ctx context.Context, i *Interception, client relay.Stream, server *relay.Socket, from, to netip.AddrPort) (near, far relay.End, err error) {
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
		server.Close()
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
		server.Close()
		return nil, nil, err
	}
	return relay.StreamEnd{Stream: session}, secured, nil
}

// errHelloRead stops crypto/tls once it has parsed a ClientHello, or has read too much to find one.
var errHelloRead = errors.New("the client's first flight has been read")

// readHello reads a client's first bytes, and returns a stream that yields them again. The settings are nil
// unless these bytes are a ClientHello that the gateway can answer with its own settings.
func (i *Interception) readHello(ctx context.Context, own *tls.Config, client relay.Stream, server *relay.Socket) (_ relay.Stream, toServer *tls.Config) {
	defer context.AfterFunc(ctx, client.Reset)()
	stopGreeting := passGreeting(client, server.Conn)
	reader := &helloReader{streamConn: streamConn{stream: client, handshaking: true}}
	var first [1]byte
	_, err := io.ReadFull(reader, first[:])
	stopGreeting()
	if err == nil && first[0] == recordHandshake {
		reader.unread = first[:]
		parser := own.Clone()
		parser.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if chainFits(own, recordLimit(reader.flight)) {
				toServer = i.ToServer(hello)
			}
			return nil, errHelloRead
		}
		_ = tls.Server(reader, parser).Handshake() // It always fails. The relay finds a broken stream again.
	}
	return &replayedStream{Stream: client, unread: reader.flight}, toServer
}

// chainFits reports whether the certificates fit into one of the client's records. crypto/tls does not
// fragment its handshake to suit a client.
func chainFits(own *tls.Config, limit int) bool {
	const messageOverhead, entryOverhead = 8, 5 // RFC 8446 section 4.4.2.
	size := messageOverhead
	for _, der := range own.Certificates[0].Certificate {
		size += entryOverhead + len(der)
	}
	return size <= limit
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
			if isHangUp(err) {
				_ = client.CloseWrite() // The relay finds a broken stream again.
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

// A helloReader lets crypto/tls parse a ClientHello without answering it. All that it reads is kept in flight.
type helloReader struct {
	streamConn
	unread []byte // unread has been read from the stream already.
}

func (r *helloReader) Read(b []byte) (int, error) {
	if len(r.unread) > 0 {
		n := copy(b, r.unread)
		r.unread = r.unread[n:]
		return n, nil
	}
	room := maxHelloFlight - len(r.flight)
	if room == 0 {
		return 0, errHelloRead
	}
	return r.streamConn.Read(b[:min(len(b), room)])
}

func (r *helloReader) Write(b []byte) (int, error) { return len(b), nil }

// A replayedStream yields some bytes before those of its stream.
type replayedStream struct {
	relay.Stream
	unread []byte // unread is owned.
}

func (s *replayedStream) TryRead(b []byte) (int, error) {
	if len(s.unread) == 0 {
		s.unread = nil
		return s.Stream.TryRead(b)
	}
	n := copy(b, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

func (s *replayedStream) WaitRead() error {
	if len(s.unread) > 0 {
		return nil
	}
	return s.Stream.WaitRead()
}
