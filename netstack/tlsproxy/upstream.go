package tlsproxy

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"
	"time"

	"sheaf/internal/base/carryover"
)

// An Upstream is a server to which a Terminator relays the TCP connections for an address. Its
// functions may be called concurrently.
//
// If the server speaks NATS, its first INFO line is adapted to the client's side of the connection.
// Either side may expect that line before or after its TLS handshake.
type Upstream struct {
	// Address is the server's HOST:PORT. A host name is resolved for every connection.
	Address string

	// Dial connects to Address. If it is nil, a socket of the host is opened.
	Dial func(ctx context.Context, address string) (net.Conn, error)

	// TLS returns the settings for one connection. If it is nil, connections are unencrypted.
	TLS func(UpstreamClient) (*tls.Config, error)

	// ForClient returns the Upstream that serves one connection in place of this one. It is called before the
	// server is dialled and the client's SYN is answered. It may be nil.
	ForClient func(client, server netip.AddrPort) *Upstream

	// Intercept may take over a connection before ForClient is called, by returning how to relay it. It may be nil.
	Intercept func(client, server netip.AddrPort) *Interception

	// AwaitTLS waits for the result of the client's handshake with another gateway. It is nil unless another
	// gateway terminates the client's TLS.
	AwaitTLS func(context.Context) (UpstreamClient, error)

	// Check is called before data is relayed in either direction, and an error ends the connection. It may be nil.
	Check func() error

	// Identity returns the site's identity that the connection has used, or nil. It may be nil.
	//
	// Only sheaf itself needs this.
	Identity func() *carryover.Identity

	// Report is called at most once per connection: with nil when the server first sends data, or
	// with the reason why it never will. It is not called if the client leaves first. It may be nil.
	Report func(error)

	// GreetingDelay is how long a TLS client must be silent to be taken for a NATS client that waits
	// for INFO. The default is 300 ms. Other clients start their handshake as soon as they are connected.
	// With AwaitTLS, it delays only a greeting for which the gateway needs a handshake of its own.
	GreetingDelay time.Duration
}

// An UpstreamClient describes the client on whose behalf an [Upstream] is contacted. It is zero if the
// client does not use TLS.
type UpstreamClient struct {
	Identity string // Identity is the first common name of the client's verified certificate.
	Protocol string // Protocol was negotiated with ALPN.

	// Certificate is the client's verified certificate, or nil. It must not be modified.
	Certificate *x509.Certificate
	// Fingerprint is the SHA-256 of that certificate, or of the one that [Upstream.AwaitTLS] has reported, or zero.
	Fingerprint [sha256.Size]byte
}

// These errors are passed to [Upstream.Report].
var (
	ErrUpstreamExpectsTLS = errors.New("the server expects TLS")
	ErrUpstreamClosed     = errors.New("the server closed the connection without a reply")
	ErrUpstreamLimit      = errors.New("the gateway has no room for another connection")
)

func (u *Upstream) report(err error) {
	if u.Report != nil {
		u.Report(err)
	}
}

func (u *Upstream) check() error {
	if u.Check == nil {
		return nil
	}
	return u.Check()
}
