//go:build linux

package simulate

import (
	"crypto/tls"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine/status"
)

// These tests run chosen cases of adoption in which the site ends the devices' TLS, and the hub signs its handshakes.
//
// A TLS handshake succeeds only if both ends have seen the same ClientHello. An attempt that is served on the direct
// path therefore proves that the site has passed its ClientHello on untouched.

// These devices publish at QoS 1. The meter has one attempt for each reading.
var keylessDevices = []deviceSpec{
	{Kind: publishingDevice, Begin: firstSession, Every: 5 * sec, QoS: 1, Timeout: 30 * sec, Retry: sec, BacksOff: true, Keepalive: minute},
	sleepingMeter,
}

const keylessPublisher, keylessMeter = 0, 1

// runKeyless runs those devices through faults with each version of TLS, with and without resumption.
func runKeyless(t *testing.T, faults []incident, check func(twinResult)) {
	s := newSimulator(t)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, resumes := range []bool{false, true} {
			isSample := version == tls.VersionTLS13 && !resumes
			if testing.Short() && !isSample {
				continue
			}
			t.Run(fmt.Sprintf("%s,resumes=%v", tls.VersionName(version), resumes), func(t *testing.T) {
				c := &adoptionCase{
					Link: newLink(100*ms, 1e6), Carriers: []string{"quic", "tls"}, Split: true, Metered: true,
					Broker: brokerSpec{TLS: tlsEndsAtSite}, Devices: keylessDevices, Faults: faults,
				}
				r := &keylessRun{T: t, adopted: newAdoptionTrial(t, c), version: version, resumes: resumes}
				s.judge(t, r.adopted, r.signingPlan(), replayOf(t))
				r.wantEndedAtSite()
				r.wantNothingLost()
				check(r.twinResult)
			})
		}
	}
}

// A keylessRun is a twinResult whose hub may sign. It has no control.
type keylessRun struct {
	twinResult
	version uint16
	resumes bool
	// atEnd is what the hub reports about the broker once all devices are back in the tunnel.
	atEnd      status.AdoptedServer
	hasResumed atomic.Bool
}

func (r *keylessRun) signingPlan() *plan {
	t := r.adopted
	p := t.adoptedPlan()
	p.setUp = func(w *world) {
		t.setUp(w)
		client := t.certificate.client
		client.MaxVersion = r.version
		// In TLS 1.2, a client must also list the curve of the certificate (RFC 8422 section 5.3).
		client.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256}
		if r.resumes {
			client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		}
		client.VerifyConnection = func(s tls.ConnectionState) error {
			r.hasResumed.CompareAndSwap(false, s.DidResume)
			return nil
		}
	}
	p.script = func(w *world) {
		t.run(w)
		r.atEnd = w.sites[1].running().Status().Adopted[0]
	}
	return p
}

func (r *keylessRun) wantEndedAtSite() {
	r.Helper()
	if s := r.atEnd; s.TLSAtSites < uint64(len(keylessDevices)) || len(s.TLSAtHub)+len(s.TLSEncrypted) > 0 {
		r.Errorf("the site has not ended the TLS of all connections in the tunnel: %+v", s)
	}
	if got := r.hasResumed.Load(); got != r.resumes {
		r.Errorf("a device has resumed a session: %v", got)
	}
}

// wantNothingLost checks that every message has arrived. A device stops repeating a message once that is confirmed,
// so a confirmation that the broker has not sent would leave a gap.
func (r *keylessRun) wantNothingLost() {
	r.Helper()
	for device := range keylessDevices {
		arrivals := r.adopted.arrivalsOf(device)
		for _, a := range r.adopted.attemptsOf(device) {
			for n := range a.sent {
				if arrivals[n] == 0 {
					r.Errorf("message %d is lost, which was sent on %v", n, a)
				}
			}
		}
	}
}

// wantMeterServed checks the paths of the meter's first attempts, and that none of its attempts has failed.
func wantMeterServed(r twinResult, first string) {
	r.Helper()
	if got := r.paths(keylessMeter); !strings.HasPrefix(got, first) || strings.Contains(got, "-") {
		r.Errorf("the meter has used the paths %s, want %s and no failure", got, first)
	}
}

func TestKeylessOutlastsGaps(t *testing.T) {
	var gaps []incident
	for i := range time.Duration(3) {
		gaps = append(gaps, incident{Kind: coverageGap, At: sleepingMeter.Begin + 45*sec + i*2*minute, Length: 20 * sec})
	}
	runKeyless(t, gaps, func(r twinResult) {
		r.wantPaths(keylessPublisher, "T")
		wantMeterServed(r, "TTTTTT")
	})
}

// The site still takes the tunnel for working when the meter sends its ClientHello.
func TestKeylessFallsBackWithoutASignature(t *testing.T) {
	for _, kind := range sample(3, []incidentKind{hubCrashes, hubRestarts, tunnelBlocked, brokerRefusesHub, brokerClosesHub, brokerIgnoresHub}) {
		t.Run(string(kind), func(t *testing.T) {
			fault := incident{Kind: kind, At: sleepingMeter.Begin + sleepingMeter.Every - ms, Length: 100 * sec}
			runKeyless(t, []incident{fault}, func(r twinResult) { wantMeterServed(r, "TDDD") })
		})
	}
}

// A restart loses the site's chain and ticket keys, or the hub's record of its signatures.
func TestKeylessReturnsAfterRestarts(t *testing.T) {
	skipIfShort(t)
	for _, kind := range []incidentKind{hubRestarts, hubCrashes, siteRestarts, siteCrashes} {
		t.Run(string(kind), func(t *testing.T) {
			// The publisher's message has left, and its confirmation has not returned.
			fault := incident{Kind: kind, At: firstSession + 50*sec + 40*ms, Length: 4 * sec}
			runKeyless(t, []incident{fault}, func(r twinResult) { wantMeterServed(r, "TT") })
		})
	}
}
