package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"time"

	"sheaf/engine"
	"sheaf/engine/credentials"
	"sheaf/internal/dial"
	"sheaf/internal/natsinfo"
	"sheaf/internal/siteidentity"
)

// upstreamTimeout is how long the gateway itself waits for a connection, and for a handshake.
const upstreamTimeout = 10 * time.Second

// replyWait is how long a server gets to react where silence is the healthy outcome.
const replyWait = time.Second

// checkUpstreams connects to each [[upstream]], and reports the running gateway's failures.
func (d *doctor) checkUpstreams(ctx context.Context) {
	for i := range d.cfg.Upstreams {
		u := &d.cfg.Upstreams[i]
		switch client, err := d.cfg.OpenUpstream(i); {
		case errors.Is(err, fs.ErrPermission):
			d.warn("upstream", "run as root", "this user has no permission to read a file: %v", err)
		case err != nil:
			d.fail("upstream", "correct the file; the gateway cannot start with it", "%v", err)
		default:
			if until, _ := client.Check(); !until.IsZero() {
				d.checkExpiry("upstream", u.To+": "+u.Certificate, until)
			}
			d.checkUpstream(ctx, u)
		}
	}
	if d.running == nil {
		return
	}
	for _, u := range d.running.Upstreams {
		if u.Failing {
			d.warn("upstream", `see "Upstream failures" in docs/tls.md`, "%s: the gateway's connection failed at %s UTC: %s",
				u.To, u.LastFailure.UTC().Format(time.DateTime), u.LastError)
		}
	}
}

// checkUpstream checks that the gateway and the broker accept each other's certificates.
func (d *doctor) checkUpstream(ctx context.Context, u *engine.Upstream) {
	c, err := dialUpstream(ctx, u.To, upstreamTimeout)
	if err != nil {
		d.fail("upstream", `correct "to" in [[upstream]], and check DNS and the firewall`, "cannot connect to %s: %v", u.To, err)
		return
	}
	defer c.Close()
	settings := u.Credentials()
	settings.Identities = "" // The check must not log in as one of the devices.
	switch verified, err := tryHandshake(ctx, c, settings); {
	case verified && u.Identities != "":
		d.ok("upstream", "%s has a valid certificate; the devices' certificates were not tried", u.To)
	case err == nil:
		d.ok("upstream", "%s has a valid certificate and accepts the handshake", u.To)
	case verified && siteidentity.AppliesTo(*u) && d.cfg.PeersDir != "":
		d.checkSitesHaveIdentities(u, err)
	case verified:
		d.fail("upstream", "set certificate and private_key in [[upstream]] to a client certificate that the broker accepts", "%s rejects the gateway: %v", u.To, err)
	case lacksAltName(err):
		d.fail("upstream", altNameRemedy(settings.ServerName), "%s: %v", u.To, err)
	case errors.As(err, new(x509.HostnameError)):
		d.fail("upstream", "set to or server_name in [[upstream]] to a name in the broker's certificate", "%s: %v", u.To, err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		d.fail("upstream", "set ca in [[upstream]] to the broker's CA, and check this host's clock", "%s: %v", u.To, err)
	default:
		d.fail("upstream", `check that "to" in [[upstream]] is a TLS port, and that alpn suits it`, "%s: the TLS handshake failed: %v", u.To, err)
	}
}

// lacksAltName reports whether a server's certificate failed because it has no subject alternative
// name. No setting helps then, because the common name is never compared (RFC 9525 section 2).
func lacksAltName(err error) bool {
	mismatch, ok := errors.AsType[x509.HostnameError](err)
	return ok && len(mismatch.Certificate.DNSNames)+len(mismatch.Certificate.IPAddresses) == 0
}

func altNameRemedy(host string) string {
	kind := "DNS"
	if net.ParseIP(host) != nil {
		kind = "IP"
	}
	return fmt.Sprintf(`the broker's certificate has no subject alternative name; write "subjectAltName = %s:%s" to san.cnf, `+
		`and issue it again with "-extfile san.cnf" added to "openssl x509 -req"`, kind, host)
}

// dialUpstream connects as the gateway does.
func dialUpstream(ctx context.Context, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return dial.TCP(ctx, address)
}

// tryHandshake starts TLS on c. Even after an error, verified reports whether the server's
// certificate was valid.
func tryHandshake(ctx context.Context, c net.Conn, settings credentials.ClientConfig) (verified bool, err error) {
	client, err := credentials.OpenClient(settings)
	if err != nil {
		return false, err
	}
	cfg, err := client.Config("")
	if err != nil {
		return false, err
	}
	cfg.VerifyConnection = func(tls.ConnectionState) error {
		verified = true
		return nil
	}
	secured := tls.Client(&natsinfo.Conn{Conn: c}, cfg)
	defer secured.Close()
	c.SetDeadline(time.Now().Add(upstreamTimeout))
	if err := secured.HandshakeContext(ctx); err != nil {
		return verified, err
	}
	// A TLS 1.3 server rejects a client certificate after the client's handshake has ended.
	c.SetDeadline(time.Now().Add(replyWait))
	if _, err := io.ReadFull(secured, make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return true, err
	}
	return true, nil
}

// requiresTLS reports whether the server at c answers a ClientHello with a certificate or an alert,
// and has not announced that it also accepts unencrypted clients.
func requiresTLS(ctx context.Context, c net.Conn, address string) bool {
	host, _, _ := net.SplitHostPort(address)
	c.SetDeadline(time.Now().Add(replyWait))
	raw := &natsinfo.Conn{Conn: c}
	err := tls.Client(raw, &tls.Config{ServerName: host, RootCAs: x509.NewCertPool()}).HandshakeContext(ctx)
	op, _ := errors.AsType[*net.OpError](err)
	return !raw.TLSOptional() && (errors.As(err, new(*tls.CertificateVerificationError)) || op != nil && op.Op == "remote error")
}
