package doctor

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"strings"
	"time"

	"sheaf/engine"
)

// expiryWarning is how long before expiry a certificate causes a warning. Automatic renewal
// happens earlier: 30 days before expiry for a 90-day certificate.
const expiryWarning = 14 * 24 * time.Hour

// checkTLSServers checks the [[tls]] tables that terminate TLS at the gateway.
func (d *doctor) checkTLSServers(ctx context.Context) {
	for i := range d.cfg.TLS {
		if t := &d.cfg.TLS[i]; t.Certificate != "" {
			d.checkTLSFiles(t)
			d.checkBackend(ctx, t)
		}
	}
}

// checkTLSFiles checks whether a TLS server's files can be used.
func (d *doctor) checkTLSFiles(t *engine.TLS) {
	what := strings.Join(t.Servers, ", ")
	until, err := engine.InspectTLSServer(t)
	left := until.Sub(d.host.now())
	switch {
	case errors.Is(err, fs.ErrPermission):
		d.warn("TLS server", "run as root", "%s: this user has no permission to read the certificate or key: %v", what, err)
	case err != nil:
		d.fail("TLS server", "correct the file; the gateway cannot start with it, and a running gateway reloads it automatically", "%s: %v", what, err)
	case left <= 0:
		d.fail("TLS server", "renew it", "%s: %s expired on %s", what, t.Certificate, until.UTC().Format(time.DateTime))
	case left < expiryWarning:
		d.warn("TLS server", "renew it", "%s: %s expires on %s", what, t.Certificate, until.UTC().Format(time.DateTime))
	default:
		d.ok("TLS server", "%s: %s is valid until %s", what, t.Certificate, until.UTC().Format(time.DateTime))
	}
}

// checkBackend checks that the unencrypted backend accepts connections.
func (d *doctor) checkBackend(ctx context.Context, t *engine.TLS) {
	dialer := net.Dialer{Timeout: dialTimeout}
	c, err := dialer.DialContext(ctx, "tcp", t.To)
	if err != nil {
		d.warn("TLS server", "start the server, or correct \"to\" in [[tls]]", "cannot connect to backend %s: %v", t.To, err)
		return
	}
	c.Close()
	d.ok("TLS server", "backend %s accepts connections", t.To)
}
