//go:build !slim

package adoptrelay

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"sheaf/internal/testbed/certtest"
)

// These tests compare what a device gets from a gateway with what the broker would give it.

var tlsVersions = []uint16{tls.VersionTLS12, tls.VersionTLS13}

// atBothEnds runs a test with TLS that ends at the site, and with TLS that ends at the hub.
func atBothEnds(t *testing.T, test func(r *siteRig, own tls.Certificate, end string)) {
	for _, end := range []string{"site", "hub"} {
		t.Run(end, func(t *testing.T) {
			r, own := newSiteRig(t)
			if end == "hub" {
				own = r.renew(certtest.Leaf{Hosts: []string{"*.example.net"}})
			}
			test(r, own, end)
		})
	}
}

func (r *siteRig) wantEnd(when string, cfg *tls.Config, end string) tls.ConnectionState {
	r.t.Helper()
	v := r.visit(cfg, 0)
	if v.outcome != end {
		r.t.Errorf("%s: the outcome is %q, want %q", when, v.outcome, end)
	}
	return v.state
}

func (r *siteRig) wantCounted(reason string) {
	r.t.Helper()
	if counts := fmt.Sprint(r.status().Adopted[0].TLSEncrypted); !strings.Contains(counts, reason) {
		r.t.Errorf("%q is missing from %s", reason, counts)
	}
}

func TestDeviceGetsNoNewerVersionThanFromTheBroker(t *testing.T) {
	atBothEnds(t, func(r *siteRig, own tls.Certificate, end string) {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13, tls.VersionTLS12} {
			r.listen(&tls.Config{Certificates: []tls.Certificate{own}, MaxVersion: version})
			if state := r.wantEnd(tls.VersionName(version), r.client(), end); state.Version != version {
				r.t.Errorf("the device gets %s from a broker that stops at %s", tls.VersionName(state.Version), tls.VersionName(version))
			}
		}
	})
}

func TestDeviceThatNeedsTLS13AtTheGatewayStaysEncrypted(t *testing.T) {
	atBothEnds(t, func(r *siteRig, own tls.Certificate, _ string) {
		r.listen(&tls.Config{Certificates: []tls.Certificate{own}, MaxVersion: tls.VersionTLS12})
		cfg := r.client()
		cfg.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
		r.wantEnd("at first", cfg, "encrypted")
		r.wantEnd("later", cfg, "encrypted")
		r.wantCounted("cipher suite")
	})
}

// A ticketCounter is a device's session cache that never resumes.
type ticketCounter struct{ atomic.Int32 }

func (*ticketCounter) Get(string) (*tls.ClientSessionState, bool) { return nil, false }
func (c *ticketCounter) Put(string, *tls.ClientSessionState)      { c.Add(1) }

func TestDeviceGetsTicketsOnlyIfTheBrokerSendsThem(t *testing.T) {
	atBothEnds(t, func(r *siteRig, own tls.Certificate, end string) {
		for _, version := range tlsVersions {
			for _, sends := range []bool{false, true} {
				r.listen(&tls.Config{Certificates: []tls.Certificate{own}, SessionTicketsDisabled: !sends})
				cfg, tickets := r.client(), new(ticketCounter)
				cfg.MaxVersion, cfg.ClientSessionCache = version, tickets
				when := fmt.Sprintf("%s, tickets %v", tls.VersionName(version), sends)
				r.wantEnd(when, cfg, end)
				r.wantEnd(when, cfg, end)
				if got := tickets.Load(); (got > 0) != sends {
					r.t.Errorf("%s: the device gets %d tickets", when, got)
				}
			}
		}
	})
}

func TestFirstDeviceAfterTheHubsStartGetsItsTicket(t *testing.T) {
	atBothEnds(t, func(r *siteRig, own tls.Certificate, end string) {
		r.listen(&tls.Config{Certificates: []tls.Certificate{own}})
		for _, version := range tlsVersions {
			cfg, tickets := r.client(), new(ticketCounter)
			cfg.MaxVersion, cfg.ClientSessionCache = version, tickets
			r.wantEnd(tls.VersionName(version), cfg, end)
			if tickets.Load() == 0 {
				r.t.Errorf("%s: the device gets no ticket", tls.VersionName(version))
			}
		}
	})
}

func TestDeviceGetsTheBrokersStaple(t *testing.T) {
	atBothEnds(t, func(r *siteRig, own tls.Certificate, _ string) {
		own.OCSPStaple = []byte("good")
		r.listen(&tls.Config{Certificates: []tls.Certificate{own}})
		for _, version := range tlsVersions {
			cfg := r.client()
			cfg.MaxVersion = version
			if state := r.wantEnd(tls.VersionName(version), cfg, "encrypted"); string(state.OCSPResponse) != "good" {
				r.t.Errorf("%s: the device gets the staple %q", tls.VersionName(version), state.OCSPResponse)
			}
		}
		r.wantCounted("OCSP")
	})
}

// A broker starts its timer for the login at the end of its handshake.
func TestBrokersHandshakeEndsAfterTheDevices(t *testing.T) {
	atBothEnds(t, func(r *siteRig, _ tls.Certificate, end string) {
		for _, version := range tlsVersions {
			flights := make(chan int, 1)
			cfg := r.client()
			cfg.MaxVersion = version
			r.wantEnd("while the hub looks for a ticket", cfg, end)
			r.writes.Store(0)
			cfg.VerifyConnection = func(tls.ConnectionState) error {
				flights <- int(r.writes.Load())
				return nil
			}
			r.wantEnd(tls.VersionName(version), cfg, end)
			if n := <-flights; n != 1 {
				r.t.Errorf("%s: the hub has sent %d flights while the device checks the certificate", tls.VersionName(version), n)
			}
		}
	})
}

// A deafConn fails all reads after its first write, as a broker does whose timer for the handshake has run out.
type deafConn struct {
	net.Conn
	hasWritten bool
}

func (c *deafConn) Write(b []byte) (int, error) {
	c.hasWritten = true
	return c.Conn.Write(b)
}

func (c *deafConn) Read(b []byte) (int, error) {
	if c.hasWritten {
		return 0, io.EOF
	}
	return c.Conn.Read(b)
}

func TestDeviceIsResetIfTheBrokerGivesItsHandshakeUp(t *testing.T) {
	atBothEnds(t, func(r *siteRig, own tls.Certificate, end string) {
		cfg := &tls.Config{Certificates: []tls.Certificate{own}, MaxVersion: tls.VersionTLS12}
		r.listen(cfg)
		r.wantEnd("while the hub looks for a ticket", r.client(), end)
		r.change(func() { r.serve = func(c net.Conn) { _ = tls.Server(&deafConn{Conn: c}, cfg).Handshake() } })
		r.wantEnd("after the broker's flight", r.client(), "failed")
		if stats := r.status().TLSServers[0].Stats; stats.Active != 0 {
			r.t.Errorf("the hub counts %+v", stats)
		}
	})
}

func TestBrokerMaySpeakFirstAfterTheHandshake(t *testing.T) {
	const info = "INFO {}\r\n"
	atBothEnds(t, func(r *siteRig, own tls.Certificate, end string) {
		r.change(func() {
			r.serve = func(c net.Conn) {
				secured := tls.Server(c, &tls.Config{Certificates: []tls.Certificate{own}, SessionTicketsDisabled: true})
				_, _ = io.WriteString(secured, info)
				echo(secured)
			}
		})
		for _, when := range []string{"while the hub looks for a ticket", "later"} {
			near, site, _, done := r.dialSite()
			secured := tls.Client(near, r.client())
			got := make([]byte, len(info))
			_, err := io.ReadFull(secured, got)
			if string(got) != info || err != nil || site.HasReported() != (end == "site") {
				r.t.Errorf("%s, the device gets %q and %v, after a report: %v", when, got, err, site.HasReported())
			}
			secured.Close()
			<-done
		}
	})
}

// A proxy gives its default certificate to a device that sends no server name.
func TestOneDevicesAnswerDoesNotDecideForAnother(t *testing.T) {
	atBothEnds(t, func(r *siteRig, _ tls.Certificate, end string) {
		own := r.renew(certtest.Leaf{Hosts: []string{brokerName}})
		r.setSign(new(end == "site"))
		fallback := certtest.NewCA(r.t, "proxy").Issue(r.t, certtest.Leaf{Hosts: []string{"default"}})
		r.listen(&tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if hello.ServerName == "" {
				return &fallback, nil
			}
			return &own, nil
		}})
		r.wantEnd("without a name", &tls.Config{InsecureSkipVerify: true}, "encrypted")
		r.wantEnd("with the name", &tls.Config{InsecureSkipVerify: true, ServerName: brokerName}, end)
	})
}

// A proxy accepts connections while its broker restarts.
func TestBrokersRestartDoesNotCountAgainstADevice(t *testing.T) {
	atBothEnds(t, func(r *siteRig, own tls.Certificate, end string) {
		r.change(func() { r.serve = func(net.Conn) {} })
		for range 5 {
			r.wantEnd("during the restart", r.client(), "failed")
		}
		r.listen(&tls.Config{Certificates: []tls.Certificate{own}})
		r.wantEnd("afterwards", r.client(), end)
	})
}
