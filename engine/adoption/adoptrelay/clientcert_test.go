//go:build !slim

package adoptrelay

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/credentials/clientcert"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/internal/testbed/certtest"
)

// A certificateRig is a siteRig whose broker asks for client certificates.
type certificateRig struct {
	*siteRig
	version   uint16
	own       tls.Certificate
	devicesCA tls.Certificate

	loginsMu sync.Mutex
	// logins has the name of each client that has sent the broker a byte, or "nobody".
	logins []string
}

// forEachVersion runs a test with a hub that has the devices' CA, and a broker that requires certificates.
func forEachVersion(t *testing.T, test func(*certificateRig)) {
	for _, version := range tlsVersions {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			base, own := newSiteRig(t)
			r := &certificateRig{siteRig: base, version: version, own: own, devicesCA: issue(t, "devices", nil, func(c *x509.Certificate) { c.IsCA = true })}
			r.restartProofs()
			r.setCA(&r.devicesCA)
			r.broker(tls.RequireAndVerifyClientCert, nil)
			test(r)
		})
	}
}

// issue returns a certificate, which is self-signed if the CA is nil.
func issue(t *testing.T, name string, ca *tls.Certificate, change func(*x509.Certificate)) tls.Certificate {
	c := &x509.Certificate{
		SerialNumber: big.NewInt(5), Subject: pkix.Name{CommonName: name}, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	if change != nil {
		change(c)
	}
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // It fails only without randomness.
	if ca == nil {
		ca = &tls.Certificate{Leaf: c, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, ca.Leaf, key.Public(), ca.PrivateKey)
	if err == nil {
		c, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, Leaf: c, PrivateKey: key}
}

func (r *certificateRig) setCA(ca *tls.Certificate) {
	table := r.current.Adoptions[0]
	table.ClientCA, table.ClientCAKey = "", ""
	if ca != nil {
		table.ClientCA, table.ClientCAKey = certtest.Write(r.t, r.dir, "devices", *ca)
	}
	r.Configure(&config.Config{Adoptions: []config.Adoption{table}})
}

// restartProofs reads the proofs from their files, which also spares the test the wait for further devices.
func (r *certificateRig) restartProofs() {
	r.proofs.Save()
	r.proofs = clientcert.NewProofStore(filepath.Join(r.dir, "proofs"), r.cfg.Log)
	r.site.proofs.Store(nil)
	r.Identify(&r.site, []string{"the site's key"})
}

// broker starts a broker that accepts what the devices' CA has issued, unless verify objects.
func (r *certificateRig) broker(auth tls.ClientAuthType, verify func(tls.ConnectionState) error) {
	cfg := &tls.Config{Certificates: []tls.Certificate{r.own}, ClientAuth: auth, ClientCAs: x509.NewCertPool(), VerifyConnection: verify}
	cfg.ClientCAs.AddCert(r.devicesCA.Leaf)
	r.change(func() { r.serve = func(c net.Conn) { r.logIn(tls.Server(c, cfg)) } })
}

func (r *certificateRig) logIn(c *tls.Conn) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(c, first); err != nil {
		return
	}
	name := "nobody"
	if chain := c.ConnectionState().PeerCertificates; len(chain) > 0 {
		name = chain[0].Subject.CommonName
	}
	r.loginsMu.Lock()
	r.logins = append(r.logins, name)
	r.loginsMu.Unlock()
	_, _ = io.Copy(c, io.MultiReader(bytes.NewReader(first), c))
}

// wantLogins checks who has logged in since the last call.
func (r *certificateRig) wantLogins(want string) {
	r.t.Helper()
	r.loginsMu.Lock()
	defer r.loginsMu.Unlock()
	if got := strings.Join(r.logins, " "); got != want {
		r.t.Errorf("the broker has seen %q, want %q", got, want)
	}
	r.logins = nil
}

// deviceWith returns the settings of a device that presents a certificate whichever CAs the broker names.
func (r *certificateRig) deviceWith(c tls.Certificate) *tls.Config {
	cfg := r.client()
	cfg.MaxVersion = r.version
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c, nil }
	return cfg
}

func (r *certificateRig) device(name string) *tls.Config {
	return r.deviceWith(issue(r.t, name, &r.devicesCA, nil))
}

// wantEnds checks the outcomes of a device's next connections.
func (r *certificateRig) wantEnds(when string, cfg *tls.Config, ends ...string) (last tls.ConnectionState) {
	r.t.Helper()
	for i, end := range ends {
		last = r.wantEnd(fmt.Sprintf("%s, connection %d", when, i+1), cfg, end)
	}
	return last
}

// settle proves a device's certificate, and lets the site learn the broker's profile.
func (r *certificateRig) settle(cfg *tls.Config) {
	r.t.Helper()
	r.wantEnds("at first", cfg, "hub")
	r.restartProofs()
	r.wantEnds("with the proof", cfg, "site")
	r.logins = nil
}

func TestFirstConnectionProvesACertificateForAllFurtherOnes(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		pump, valve := r.device("pump"), r.device("valve")
		r.want("at first", pump, "hub", 1, 1)
		r.want("right behind it", valve, "hub", 1, 1)
		r.wantReason("prove its client certificate")
		r.restartProofs()
		r.want("with the proof", pump, "site", 2, 1)
		r.want("with the other proof", valve, "site", 1, 1)
		r.restartSite()
		r.want("after the site's restart", pump, "site", 2, 1)
		r.wantLogins("pump valve pump valve pump")
	})
}

func TestRenewedCertificateCostsOneAttempt(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		r.settle(r.device("pump"))
		renewed := r.device("pump")
		r.wantEnds("after the renewal", renewed, "failed", "hub")
		r.restartProofs()
		r.wantEnds("with its proof", renewed, "site")
		r.wantLogins("pump pump")
	})
}

func TestSiteCannotUseACertificateThatItHasOnlySeen(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		own, seen := r.device("pump"), issue(r.t, "admin", &r.devicesCA, nil)
		r.settle(own)
		for name, report := range map[string][]byte{
			"another certificate": keyless.AppendReport(nil, keyless.ReportOf([]*x509.Certificate{seen.Leaf})),
			"no report":           nil, "a bad report": {1},
		} {
			r.broker(tls.VerifyClientCertIfGiven, nil)
			r.forge = func([]byte) []byte { return report }
			r.wantEnds(name, own, "failed")
			r.forge = nil
			r.wantLogins("")
			r.Identify(&r.site, nil)
			r.restartProofs()
			r.settle(own)
		}
		r.Identify(&r.site, nil)
		r.restartProofs()
		seen.PrivateKey = certtest.NewKey(r.t)
		r.wantEnds("without the key", r.deviceWith(seen), "failed")
		r.wantLogins("")
		if r.site.proofs.Load().Find(keyless.ReportOf([]*x509.Certificate{seen.Leaf}).Chain) != nil {
			r.t.Error("a failed handshake has left a proof")
		}
	})
}

func TestResumedSessionKeepsItsCertificateButProvesNothing(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		r.settle(r.device("first")) // The hub learns that the broker sends tickets.
		pump := r.device("pump")
		pump.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		r.isFull = true
		if !r.wantEnds("at the hub", pump, "hub", "hub").DidResume {
			r.t.Error("the hub does not resume a session")
		}
		r.Identify(&r.site, []string{"the key of another site"})
		thief := r.deviceWith(tls.Certificate{})
		thief.ClientSessionCache = readOnlyCache{pump.ClientSessionCache}
		if r.wantEnds("with only a ticket", thief, "failed").DidResume {
			r.t.Error("the hub resumes the session for another site")
		}
		r.wantLogins("pump pump")

		r.site.Reconnect()
		r.isFull = false
		r.restartProofs()
		r.settle(pump)
		if !r.wantEnds("at the site", pump, "site").DidResume {
			r.t.Error("the site does not resume a session")
		}
		r.wantLogins("pump")
	})
}

type readOnlyCache struct{ tls.ClientSessionCache }

func (readOnlyCache) Put(string, *tls.ClientSessionState) {}

// The session has no certificate, and a broker that had changed in this way would not resume it either.
func TestSessionEndsWhenTheBrokerBeginsToAsk(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		pump := r.device("pump")
		r.settle(pump)
		pump.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		r.broker(tls.NoClientCert, nil)
		r.wantEnds("while it does not ask", pump, "site")
		r.broker(tls.RequireAndVerifyClientCert, nil)
		r.wantEnds("once it does", pump, "site")
		r.wantLogins("nobody pump")
	})
}

func TestOtherCertificatesStayEncryptedAfterOneAttempt(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		other := issue(r.t, "other", nil, func(c *x509.Certificate) { c.IsCA = true })
		long := issue(r.t, "long", &r.devicesCA, func(c *x509.Certificate) { c.DNSNames = slices.Repeat([]string{strings.Repeat("n", 60)}, 300) })
		pinned := issue(r.t, "pinned", &r.devicesCA, nil)
		r.broker(tls.RequireAnyClientCert, func(state tls.ConnectionState) error {
			if leaf := state.PeerCertificates[0]; leaf.Subject.CommonName == "pinned" && !leaf.Equal(pinned.Leaf) {
				return errors.New("it has another hash")
			}
			return nil
		})
		for reason, all := range map[string][]tls.Certificate{
			"cannot copy":      {issue(r.t, "foreign", &other, nil), r.devicesCA, long},
			"refused its copy": {pinned, issue(r.t, "expired", &r.devicesCA, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })},
		} {
			for _, c := range all {
				name := c.Leaf.Subject.CommonName
				r.site.Reconnect()
				r.wantEnds(name, r.deviceWith(c), "failed", "encrypted", "encrypted")
				r.wantLogins(name + " " + name)
				r.wantReason(reason)
				r.Identify(&r.site, nil)
				r.restartProofs()
			}
		}
		r.site.Reconnect()
		r.settle(r.device("pump"))
		r.wantEnds("a foreign certificate at a known address", r.deviceWith(issue(r.t, "foreign", &other, nil)), "failed", "encrypted")
	})
}

// libmosquitto never connects again after an alert.
func TestUnreadableCertificateGetsNoAlert(t *testing.T) {
	for _, end := range []string{"hub", "site"} {
		forEachVersion(t, func(r *certificateRig) {
			if end == "site" {
				r.settle(r.device("pump"))
			}
			odd := issue(r.t, "odd", &r.devicesCA, nil)
			const serial, negative = "\x02\x01\x05", "\x02\x01\xfb"
			odd.Certificate[0] = bytes.Replace(odd.Certificate[0], []byte(serial), []byte(negative), 1)
			near, _, _, done := r.dialSite()
			err := exchange(tls.Client(near, r.deviceWith(odd)), "hello")
			near.Close()
			<-done
			if err == nil || strings.Contains(err.Error(), "remote error") {
				r.t.Errorf("at the %s, the device gets %v", end, err)
			}
			r.broker(tls.NoClientCert, nil) // The test's broker cannot parse the certificate either.
			r.wantEnds("after the attempt at the "+end, r.deviceWith(odd), "encrypted")
		})
	}
}

func TestOptionalRequestNeedsNoCA(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		r.setCA(nil)
		r.broker(tls.VerifyClientCertIfGiven, nil)
		anonymous := r.deviceWith(tls.Certificate{})
		r.want("at first", anonymous, "site", 3, 1)
		r.want("again", anonymous, "site", 1, 1)
		r.wantEnds("with a certificate", r.device("pump"), "failed", "encrypted")
		r.wantLogins("nobody nobody pump")
		r.wantReason("no CA to copy")
	})
}

func TestRequiredCertificateWithoutACACostsNoAttempt(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		r.setCA(nil)
		pump := r.device("pump")
		r.want("at first", pump, "encrypted", 2, 2)
		r.want("again", pump, "encrypted", 1, 1)
		r.wantFault("requires client certificates")
		r.setCA(&r.devicesCA)
		r.want("with the CA", pump, "hub", 1, 1)
		r.wantFault("")
		r.wantLogins("pump pump pump")

		r.setCA(nil)
		r.setCA(new(issue(r.t, "no CA", &r.devicesCA, nil)))
		r.wantEnds("with files that hold no CA", pump, "encrypted")
		r.wantFault("not a CA's certificate")
	})
}

func TestDeviceWithoutACertificateGetsNone(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		r.broker(tls.VerifyClientCertIfGiven, nil)
		r.settle(r.device("pump"))
		r.wantEnds("beside a proof", r.deviceWith(tls.Certificate{}), "site")
		r.wantLogins("nobody")
	})
}

func TestDeviceSelectsItsCertificateByTheBrokersCAs(t *testing.T) {
	forEachVersion(t, func(r *certificateRig) {
		cfg := r.client()
		cfg.MaxVersion, cfg.Certificates = r.version, []tls.Certificate{issue(r.t, "self-signed", nil, nil), issue(r.t, "pump", &r.devicesCA, nil)}
		r.settle(cfg)
		r.wantEnds("at the site", cfg, "site")
		r.wantLogins("pump")
	})
}
