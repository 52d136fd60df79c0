package tlsproxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/base/carryover"
	"sheaf/internal/base/dial"
	"sheaf/netstack/internal/relay"
)

const (
	// maxUnused is how long a connection may have waited for its client and still be used without a check. A server
	// may allow only a short time for the handshake and the login, such as 2 s in nats-server, and the
	// client's own handshakes take one to three round trips of the link.
	maxUnused = 500 * time.Millisecond
	// checkTime is how long that check reads. The read of a socket fails untried once its deadline has passed.
	checkTime = 10 * time.Millisecond

	// greetingDelay is the default for Upstream.GreetingDelay.
	greetingDelay = 300 * time.Millisecond

	// infoDelay is how much longer than the dial a NATS server may take to send an unencrypted INFO line.
	infoDelay = 100 * time.Millisecond
)

// A Connection leads to an [Upstream] on behalf of one client. It is opened before the client's SYN
// is answered, so that a refusal reaches the client. If the client is slow to get ready and the server
// is impatient, the socket is replaced, so that the server's timeouts do not include that time. Any other server
// sees one connection for each of the client's.
type Connection struct {
	upstream *Upstream
	timeout  time.Duration
	dial     func(ctx context.Context, address string) (net.Conn, error)

	remote UpstreamClient // remote is the result of upstream.AwaitTLS.

	socket   *relay.Socket
	opened   time.Time
	dialTime time.Duration
	secured  *tlsSocketEnd // secured is set once a TLS handshake has started on the socket.
	unread   []byte        // A greeting has read these bytes from the socket, or from secured if that is set.

	greeted bool // The client has received an INFO line.
	pinned  bool // That line had a nonce for the client to sign, so the socket cannot be replaced.
}

// Connect opens a connection to an upstream. The timeout applies to each dial and to the handshake.
func Connect(
	ctx context.Context, u *Upstream, client, server netip.AddrPort, timeout time.Duration,
) (*Connection, error) {
	if u.ForClient != nil {
		u = u.ForClient(client, server)
	}
	c := &Connection{upstream: u, timeout: timeout, dial: dial.TCP}
	if u.Dial != nil {
		c.dial = u.Dial
	}
	if err := c.open(ctx, u.Address); err != nil {
		u.report(err)
		return nil, err
	}
	return c, nil
}

// open makes a new socket the current one. After an error, nothing has changed.
func (c *Connection) open(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	start := time.Now()
	conn, err := c.dial(ctx, address)
	if err != nil {
		return err
	}
	c.socket = relay.NewSocket(conn)
	c.secured = nil
	c.unread = nil
	c.opened = time.Now()
	c.dialTime = time.Since(start)
	return nil
}

// refresh replaces a socket if it has waited too long for an impatient server, or if a greeting
// has used it for a handshake without the client's certificate and protocol.
func (c *Connection) refresh(ctx context.Context) error {
	if c.pinned {
		return nil
	}
	if c.secured == nil && (!c.hasWaited() || c.isServerQuiet()) {
		return nil
	}
	return c.replace(ctx)
}

func (c *Connection) hasWaited() bool { return time.Since(c.opened) > maxUnused }

// isServerQuiet reports whether the server has neither closed the socket nor sent anything. One that speaks first,
// as NATS does, is timing the answer. Unless the result is true, the socket may have lost a byte.
func (c *Connection) isServerQuiet() bool {
	if len(c.unread) > 0 {
		return false
	}
	conn := c.socket.Conn
	conn.SetReadDeadline(time.Now().Add(checkTime))
	defer conn.SetReadDeadline(time.Time{})
	_, err := conn.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// replace opens another socket to the same address.
func (c *Connection) replace(ctx context.Context) error {
	c.Close()
	return c.open(ctx, c.socket.Conn.RemoteAddr().String())
}

// Reset aborts a connection that was not established.
func (c *Connection) Reset() { c.socket.Reset() }

// Close ends a connection that was not established. A TLS server gets a reset, because no close_notify has been sent.
func (c *Connection) Close() {
	if c.upstream.TLS != nil {
		c.socket.Reset()
		return
	}
	c.socket.Close()
}

// Greet serves a NATS client that waits for an unencrypted INFO line before it starts TLS. It returns
// a stream for the handshake. If the client stays silent and the server has sent such a line, the
// line is passed on. The caller must call stop before it uses the connection again.
func (c *Connection) Greet(ctx context.Context, client relay.Stream) (_ relay.Stream, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(cmp.Or(c.upstream.GreetingDelay, greetingDelay), func() {
		defer close(done)
		c.greet(ctx, client)
	})
	stop = sync.OnceFunc(func() {
		cancel()
		if !timer.Stop() {
			<-done
		}
	})
	return watchedStream{client, stop}, stop
}

func (c *Connection) greet(ctx context.Context, client relay.Stream) {
	info := c.readInfo(ctx)
	if info["nonce"] != nil {
		if c.refresh(ctx) != nil {
			return // Establish tries again, and reports the error.
		}
		info = c.readInfo(ctx)
	}
	c.sendInfo(ctx, client, info)
}

// sendInfo passes the server's INFO line, if there is one, to a client that still waits for it.
func (c *Connection) sendInfo(ctx context.Context, client relay.Stream, info natsInfo) {
	if info != nil && ctx.Err() == nil {
		c.greeted = true
		c.pinned = info["nonce"] != nil
		_ = client.Send(info.withoutURLs().line(true)) // The handshake notices a broken stream.
	}
}

// readInfo waits for the server's INFO line until ctx ends. It returns nil if there is none.
func (c *Connection) readInfo(ctx context.Context) natsInfo {
	conn := c.socket.Conn
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		conn.SetReadDeadline(time.Now())
		close(interrupted)
	})
	var from io.Reader = conn
	if c.secured != nil {
		from = c.secured.conn
	}
	c.unread, _ = appendInfo(c.unread, from) // A later read finds the connection broken too.
	if !stop() {
		<-interrupted
		conn.SetReadDeadline(time.Time{})
	}
	info, _ := cutInfo(c.unread)
	return info
}

// A watchedStream calls spoke before it returns bytes.
type watchedStream struct {
	relay.Stream
	spoke func()
}

func (s watchedStream) TryRead(b []byte) (int, error) {
	n, err := s.Stream.TryRead(b)
	if n > 0 {
		s.spoke()
	}
	return n, err
}

func (s watchedStream) Flush() { relay.Flush(s.Stream) }

// Parts implements [carryover.Saver].
func (s watchedStream) Parts() []carryover.Part { return carryover.PartsOf(s.Stream) }

// AwaitRemoteTLS waits for the client's handshake with another gateway, if there is one. A NATS client
// gets its INFO line meanwhile, because it would not start that handshake otherwise.
func (c *Connection) AwaitRemoteTLS(ctx context.Context, client relay.Stream) (err error) {
	if c.upstream.TLS == nil || c.upstream.AwaitTLS == nil {
		return nil
	}
	greeting, stop := context.WithCancel(ctx)
	failure := make(chan error, 1)
	go func() { failure <- c.greetRemote(greeting, client) }()
	c.remote, err = c.upstream.AwaitTLS(ctx)
	stop()
	// Establish makes its own attempt, so the greeting's failure matters only if the client never got that far.
	if cause := <-failure; cause != nil && err != nil {
		c.upstream.report(describeClose(cause))
	}
	return err
}

// greetRemote passes the server's INFO line to a client of another gateway. It starts at once, because that
// gateway usually connects before the client's handshake only if the client has been silent.
//
// A NATS server with handshake_first is silent too, until its own handshake is complete. The gateway
// therefore performs one as for a client without TLS, and keeps that connection only if the line has a nonce.
func (c *Connection) greetRemote(ctx context.Context, client relay.Stream) error {
	unencrypted, cancel := context.WithTimeout(ctx, c.dialTime+max(infoDelay, c.upstream.GreetingDelay))
	defer cancel()
	if info := c.readInfo(unencrypted); info != nil || ctx.Err() != nil {
		c.sendInfo(ctx, client, info)
		return nil
	}
	info, err := c.handshake(ctx, UpstreamClient{})
	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil && (info == nil || info["nonce"] != nil): // A nonce is useless without its connection.
		return err
	case info == nil:
		info = c.readInfo(ctx)
	default: // The unencrypted line was only late.
		c.unread = info.line(true)
	}
	c.sendInfo(ctx, client, info)
	return nil
}

// Establish makes the connection ready for the client's data, and reports a failure. session is nil
// if the client does not use TLS. The result owns the connection.
func (c *Connection) Establish(ctx context.Context, session *Session) (relay.End, error) {
	end, err := c.establish(ctx, session)
	if err != nil {
		c.upstream.report(describeClose(err))
	}
	return end, err
}

// PublishRate returns how many MQTT messages the server of an established connection takes in a second, or 0 if no
// quota is known. The server name of TLS decides, because a provider's private endpoint can have any address.
func (c *Connection) PublishRate() int {
	if c.secured == nil {
		return 0
	}
	return brokeraddr.PublishRate(c.secured.conn.ConnectionState().ServerName)
}

func (c *Connection) establish(ctx context.Context, session *Session) (relay.End, error) {
	if err := c.refresh(ctx); err != nil {
		return nil, err
	}
	mayTimeOut := c.hasWaited() && !c.pinned
	end, err := c.begin(ctx, session)
	if !mayTimeOut || !errors.Is(describeClose(err), ErrUpstreamClosed) {
		return end, err
	}
	// The server's timeout may have expired during the handshake.
	if err := c.replace(ctx); err != nil {
		return nil, err
	}
	return c.begin(ctx, session)
}

// begin sends what precedes the client's data on the current socket.
func (c *Connection) begin(ctx context.Context, session *Session) (relay.End, error) {
	client := c.remote
	if session != nil {
		client = session.client()
		if err := session.SendProxyHeader(c.socket); err != nil {
			return nil, err
		}
	}
	server := &upstreamEnd{End: c.socket, upstream: c.upstream}
	end := &infoEnd{End: server, clientTLS: session != nil, drop: c.greeted}
	if c.upstream.TLS == nil {
		if expectsTLS(c.unread) {
			return nil, ErrUpstreamExpectsTLS
		}
		end.unread = c.unread
		return end, nil
	}
	if c.secured != nil { // The greeting has completed the handshake.
		server.End = c.secured
		end.unread = c.unread
		return end, nil
	}
	info, err := c.handshake(ctx, client)
	if err != nil {
		return nil, err
	}
	server.End = c.secured
	if info != nil {
		end.unread = info.withoutURLs().line(end.clientTLS)
	}
	return end, nil
}

// handshake starts TLS on the socket. It returns the server's unencrypted INFO line,
// if there was one, even after an error.
func (c *Connection) handshake(ctx context.Context, client UpstreamClient) (natsInfo, error) {
	cfg, err := c.upstream.TLS(client)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	raw := &NATSConn{Conn: connOf(c.socket), unread: c.unread}
	c.secured = newTLSSocketEnd(c.socket, raw, cfg)
	c.secured.nats = raw
	c.unread = nil
	err = c.secured.conn.Handshake(ctx)
	return raw.takeInfo(), err
}
