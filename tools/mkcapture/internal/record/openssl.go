package record

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"sync"
	"time"

	"sheaf/internal/testbed/pubsub"
)

// An opensslConn is a TLS 1.3 connection that runs through OpenSSL's s_client.
// Go's crypto/tls has no way to request a key update, but s_client accepts a command for that on its standard input.
//
//	client library -- pipes -- s_client -- loopback -- splice -- Conn
type opensslConn struct {
	net.Conn // Conn carries the TLS records of s_client, and provides the addresses.
	in       io.WriteCloser
	out      io.Reader
	cmd      *exec.Cmd
	end      sync.Once
}

// dialOpenSSL returns a dial function that runs s_client over each connection from dial.
// The TLS secrets are written to the file keyLog. The function made is called for each new connection.
func (s *stage) dialOpenSSL(dial pubsub.DialFunc, keyLog string, made func(*opensslConn)) pubsub.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		s.net.serving.Go(func() {
			b, err := l.Accept()
			if err == nil {
				splice(b, c)
			}
		})
		if err := s.net.keep(l); err != nil {
			return nil, err
		}
		o := &opensslConn{Conn: c}
		// The option -quiet also turns off the commands that updateKeys needs, and -no_ign_eof turns them on again.
		o.cmd = exec.Command("openssl", "s_client", "-connect", l.Addr().String(), "-servername", brokerName,
			"-tls1_3", "-keylogfile", keyLog, "-quiet", "-no_ign_eof")
		if o.in, err = o.cmd.StdinPipe(); err != nil {
			return nil, err
		}
		if o.out, err = o.cmd.StdoutPipe(); err != nil {
			return nil, err
		}
		if err := o.cmd.Start(); err != nil {
			return nil, fmt.Errorf("%w, nor a client in OpenSSL: %w", ErrNoBroker, err)
		}
		made(o)
		return o, s.net.keep(o)
	}
}

// updateKeys makes s_client update its sending keys, and request the same from the server.
// No other input may be waiting for s_client, because it recognises a command only at the start of a read.
func (o *opensslConn) updateKeys() error {
	_, err := io.WriteString(o.in, "K\n")
	return err
}

// Read implements net.Conn.
func (o *opensslConn) Read(b []byte) (int, error) { return o.out.Read(b) }

// Write implements net.Conn.
func (o *opensslConn) Write(b []byte) (int, error) { return o.in.Write(b) }

// Close implements net.Conn.
func (o *opensslConn) Close() error {
	o.end.Do(func() {
		o.in.Close()
		_ = o.cmd.Process.Kill()
		_ = o.cmd.Wait()
	})
	return o.Conn.Close()
}

// SetDeadline implements net.Conn. It does nothing.
func (o *opensslConn) SetDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn. It does nothing.
func (o *opensslConn) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline implements net.Conn. It does nothing.
func (o *opensslConn) SetWriteDeadline(time.Time) error { return nil }
