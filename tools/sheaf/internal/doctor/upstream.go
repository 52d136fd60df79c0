package doctor

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/host/localnet"
	"sheaf/tools/sheaf/internal/brokercheck"
	"sheaf/tools/sheaf/internal/view"
)

var upstreamTerms = brokercheck.Terms{
	Address:        `"to" of [[upstream]]`,
	ServerName:     "to or server_name in [[upstream]]",
	CA:             "ca in [[upstream]]",
	ALPN:           "alpn",
	UseTLS:         "remove plaintext from [[upstream]]",
	UseCertificate: "set certificate and private_key in [[upstream]] to a client certificate that the broker accepts",
}

// checkUpstreams connects to each [[upstream]], and reports the running gateway's failures with
// those and with adopted servers.
func (d *doctor) checkUpstreams(ctx context.Context) {
	d.checkAdoptedServers(ctx)
	for i := range d.cfg.Upstreams {
		u := &d.cfg.Upstreams[i]
		switch client, err := d.cfg.OpenUpstream(i); {
		case errors.Is(err, fs.ErrPermission):
			d.caution(subjectUpstream, fixUnreadable(), "this user has no permission to read a file: %v", err)
		case err != nil:
			d.fail(subjectUpstream, plain("correct the file; the gateway cannot start with it"), "%v", err)
		default:
			if until, _ := client.Check(); !until.IsZero() {
				d.checkExpiry(subjectUpstream, u.To+": "+u.Certificate, until)
			}
			d.checkUpstream(ctx, u)
		}
	}
	if d.running == nil {
		return
	}
	for _, u := range d.running.Upstreams {
		if u.Failing {
			d.warn(subjectUpstream, plain(`see "Upstream failures" in docs/cloud.md`),
				"%s: the gateway's connection failed at %s UTC: %s",
				u.To, u.LastFailure.UTC().Format(time.DateTime), view.Fault(u.LastError, u.Commands))
		}
	}
}

// checkUpstream checks that the gateway and the broker accept each other's certificates.
func (d *doctor) checkUpstream(ctx context.Context, u *config.Upstream) {
	if u.Plaintext && d.skipRemoteBackend(subjectUpstream, u.To) {
		return
	}
	if d.reportLocalOnly(ctx, subjectUpstream, localnet.UpstreamTable, u.To) {
		return
	}
	if u.Passthrough {
		d.checkPassthrough(ctx, u)
		return
	}
	switch r := brokercheck.Try(ctx, u); {
	case r.AsksForCertificate && u.Identities != "":
		d.ok(subjectUpstream, "%s has a valid certificate; the devices' certificates were not tried", u.To)
	case r.Outcome == brokercheck.CertificateRefused && siteidentity.AppliesTo(*u) && d.cfg.PeersDir != "":
		d.checkSitesHaveIdentities(u, r.Err)
	case r.Outcome != brokercheck.Accepted:
		problem, fix := r.Explain(u.To, upstreamTerms)
		d.fail(subjectUpstream, plain(fix), "%s", problem)
	case u.Plaintext:
		d.ok(subjectUpstream, "%s accepts connections, which are not encrypted", u.To)
	default:
		d.ok(subjectUpstream, "%s has a valid certificate and accepts the handshake", u.To)
	}
}

// checkPassthrough tries the port of an upstream with passthrough. Many providers serve nothing there, so a failure
// matters only when the running gateway has one with a device.
func (d *doctor) checkPassthrough(ctx context.Context, u *config.Upstream) {
	c, err := brokercheck.Dial(ctx, u.To, dialTimeout)
	if err != nil {
		d.skip(subjectUpstream, "%s accepts no connection, which matters only if devices use that port: %v", u.To, err)
		return
	}
	defer c.Close()
	d.ok(subjectUpstream, "%s accepts connections, to which the devices' own TLS is passed through", u.To)
}
