// Package brokercheck connects to the broker of an [[upstream]] table as the gateway would, and
// explains a failure. It never logs in, and never uses the certificate of a site or a device.
package brokercheck

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/credentials"
	"sheaf/internal/base/dial"
	"sheaf/netstack/tlsproxy"
)

// timeout is how long the gateway itself waits for a connection, and for a handshake.
const timeout = 10 * time.Second

// An Outcome says how far a connection got.
type Outcome int

// These are the outcomes of [Try].
const (
	Accepted           Outcome = iota
	Unreachable                // There was no TCP connection.
	ExpectsTLS                 // The table has plaintext set, but the broker requires TLS.
	HandshakeFailed            // TLS failed for another reason than the client certificate.
	CertificateRefused         // The broker is verified. It asked for a client certificate, and then hung up.
)

// A Result describes one attempt to connect.
type Result struct {
	Outcome Outcome
	Err     error
	// AsksForCertificate means that the broker is verified, and requested a client certificate.
	AsksForCertificate bool
}

// Try connects to an upstream's broker.
func Try(ctx context.Context, u *config.Upstream) Result {
	c, err := Dial(ctx, u.To, timeout)
	if err != nil {
		return Result{Outcome: Unreachable, Err: err}
	}
	defer c.Close()
	if u.Plaintext {
		if RequiresTLS(ctx, c, u.To) {
			return Result{Outcome: ExpectsTLS}
		}
		return Result{Outcome: Accepted}
	}
	settings := u.Credentials()
	settings.Identities = ""
	var r Result
	r.AsksForCertificate, r.Err = handshake(ctx, c, settings)
	switch {
	case r.Err == nil:
	case r.AsksForCertificate:
		r.Outcome = CertificateRefused
	default:
		r.Outcome = HandshakeFailed
	}
	return r
}

// Dial opens a TCP connection as the gateway does.
func Dial(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return dial.TCP(ctx, address)
}

// handshake starts TLS on c. Even after an error, it reports whether the server asked for a certificate.
func handshake(ctx context.Context, c net.Conn, settings credentials.ClientConfig) (asked bool, err error) {
	client, err := credentials.OpenClient(settings)
	if err != nil {
		return false, err
	}
	cfg, err := client.Config("")
	if err != nil {
		return false, err
	}
	configured := cfg.GetClientCertificate
	// crypto/tls calls this only after it has verified the server.
	cfg.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		asked = true
		if configured == nil {
			return new(tls.Certificate), nil
		}
		return configured(request)
	}
	secured := tls.Client(&tlsproxy.NATSConn{Conn: c}, cfg)
	defer secured.Close()
	c.SetDeadline(time.Now().Add(timeout))
	if err := secured.HandshakeContext(ctx); err != nil {
		return asked, err
	}
	return asked, awaitRefusal(secured)
}

// awaitRefusal returns an error if a server sends an alert or hangs up soon after the handshake. A TLS 1.3 server
// rejects a client certificate only after the client's handshake has ended.
func awaitRefusal(c *tls.Conn) error {
	stop := limitReply(c, time.After)
	defer stop()
	if _, err := io.ReadFull(c, make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return nil
}

// RequiresTLS reports whether the server at c answers a ClientHello with a certificate or an alert,
// and has not announced that it also accepts unencrypted clients.
func RequiresTLS(ctx context.Context, c net.Conn, address string) bool {
	host, _, _ := net.SplitHostPort(address)
	stop := limitReply(c, time.After)
	defer stop()
	raw := &tlsproxy.NATSConn{Conn: c}
	err := tls.Client(raw, &tls.Config{ServerName: host, RootCAs: x509.NewCertPool()}).HandshakeContext(ctx)
	return !raw.TLSOptional() && (errors.As(err, new(*tls.CertificateVerificationError)) || isAlert(err))
}

// isAlert reports whether the server sent a TLS alert.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}
