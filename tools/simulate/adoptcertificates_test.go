//go:build linux

package simulate

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
)

// These tests run chosen cases of adoption whose broker requires client certificates.

// requireClientCertificates gives the devices a certificate, and the hub their CA.
func (c *brokerCertificate) requireClientCertificates(t testing.TB, dir string) {
	issue := func(template *x509.Certificate, issuer *tls.Certificate) tls.Certificate {
		template.SerialNumber, template.NotBefore, template.NotAfter = big.NewInt(1), time.Now().AddDate(-1, 0, 0), time.Now().AddDate(1, 0, 0)
		key := certtest.NewKey(t)
		if issuer == nil {
			issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
		}
		der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
		must(err)
		leaf, err := x509.ParseCertificate(der)
		must(err)
		return tls.Certificate{Certificate: [][]byte{der}, Leaf: leaf, PrivateKey: key}
	}
	ca := issue(&x509.Certificate{Subject: pkix.Name{CommonName: "devices"}, IsCA: true, BasicConstraintsValid: true}, nil)
	c.caFile, c.caKeyFile = certtest.Write(t, dir, "devices", ca)
	c.client.Certificates = []tls.Certificate{issue(&x509.Certificate{Subject: pkix.Name{CommonName: "device"}}, &ca)}
	c.server.ClientAuth, c.server.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
	c.server.ClientCAs.AddCert(ca.Leaf)
}

// runCertified runs devices through faults, and returns what the hub's current process has counted at the end.
func runCertified(t *testing.T, devices []deviceSpec, faults ...incident) (r twinResult, atEnd status.AdoptedServer) {
	r = twinResult{T: t, adopted: newAdoptionTrial(t, &adoptionCase{
		Link: newLink(100*ms, 1e6), Carriers: []string{"quic", "tls"}, Split: true, Metered: true,
		Broker: brokerSpec{TLS: tlsEndsAtSite, RequiresCertificates: true}, Devices: devices, Faults: faults,
	})}
	p := r.adopted.adoptedPlan()
	p.script = func(w *world) {
		r.adopted.run(w)
		atEnd = w.sites[1].running().Status().Adopted[0]
	}
	newSimulator(t).judge(t, r.adopted, p, replayOf(t))
	return r, atEnd
}

func TestProvedDevicesMoveToTheirSiteOnce(t *testing.T) {
	skipIfShort(t)
	r, s := runCertified(t, keylessDevices, incident{Kind: coverageGap, At: 10 * minute, Length: sec})
	r.wantPaths(keylessPublisher, "TT")
	wantMeterServed(r, "TTTT")
	if second := r.adopted.attemptsOf(keylessPublisher)[1]; second.began > firstSession+30*sec {
		missTarget(t, "the publisher has moved only with %v", second)
	}
	if fmt.Sprint(s.TLSAtHub, s.TLSEncrypted) != "map[the hub has yet to see the device prove its client certificate:2] map[]" {
		t.Errorf("the hub has counted %+v", s)
	}
}

func TestProofsSurviveACrashOfBothGateways(t *testing.T) {
	at := sleepingMeter.Begin + sleepingMeter.Every + 10*sec
	_, s := runCertified(t, keylessDevices, incident{Kind: hubCrashes, At: at, Length: 4 * sec}, incident{Kind: siteCrashes, At: at + 5*sec, Length: 4 * sec})
	if s.TLSAtSites == 0 || len(s.TLSAtHub)+len(s.TLSEncrypted) > 0 {
		t.Errorf("the hub has counted %+v", s)
	}
}

// The meter has sent its reading and left, so only the tunnel has it. The hub cannot log in before it has the report.
func TestReadingOutlastsAGapBeforeTheReport(t *testing.T) {
	meter := sleepingMeter
	meter.Pipelines, meter.QoS = true, 0
	gap := incident{Kind: coverageGap, At: meter.Begin + 2*meter.Every + 120*ms, Length: 35 * sec}
	r, _ := runCertified(t, []deviceSpec{meter}, gap)
	third := r.adopted.attemptsOf(0)[2]
	if len(third.sessions) != 1 || third.sessions[0].began < gap.At+gap.Length || r.adopted.arrivalsOf(0)[2] == 0 {
		t.Errorf("the reading of %v has not arrived after the gap: %v", third, third.sessions)
	}
}
