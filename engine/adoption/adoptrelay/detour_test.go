//go:build !slim

package adoptrelay

import (
	"crypto/tls"
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/tlsterm"
	"sheaf/engine/ways"
	"sheaf/internal/testbed/certtest"
)

// wantResetBy checks that a device's connection lasts until cure is called, and is then reset.
func (r *siteRig) wantResetBy(cure func()) {
	r.t.Helper()
	near, _, _, done := r.dialSite()
	secured := tls.Client(near, r.client())
	defer secured.Close()
	for range 2 {
		if err := exchange(secured, "hello"); err != nil {
			r.t.Fatalf("before the cure: %v", err)
		}
		r.standIns()[0].EndDetours()
	}
	cure()
	r.pollUntil(done)
	if _, err := io.ReadAll(secured); err == nil {
		r.t.Error("the device gets a close instead of a reset")
	}
}

// pollUntil ends the detours as the hub does.
func (r *siteRig) pollUntil(done <-chan struct{}) {
	for {
		r.standIns()[0].EndDetours()
		select {
		case <-done:
			return
		case <-time.After(tlsterm.PollInterval / 10):
		}
	}
}

// The hub spares a connection's first seconds. The cases wait for that together, however few CPUs there are.
func TestCuresResetDetours(t *testing.T) {
	var all sync.WaitGroup
	for name, test := range map[string]func(*testing.T){
		"Renewal":                testRenewalResetsWhatItHadLeftEncrypted,
		"RenewalOfAnExpiredCopy": testRenewalOfAnExpiredCopyResetsWhatItHadLeftEncrypted,
		"PermissionToSign":       testPermissionToSignResetsWhatEndsAtTheHub,
		"Reconnect":              testReconnectResetsWhatTheBrokerHadKeptEncrypted,
	} {
		all.Go(func() { t.Run(name, test) })
	}
	all.Wait()
}

// The broker restarts with a renewed certificate before the hub can read its key.
func testRenewalResetsWhatItHadLeftEncrypted(t *testing.T) {
	r, _ := newSiteRig(t)
	next := r.ca.Issue(t, certtest.Leaf{Hosts: []string{broker.Addr().String()}})
	r.listen(&tls.Config{Certificates: []tls.Certificate{next}})
	r.wantResetBy(func() {
		certtest.Write(t, r.dir, "broker", next)
		r.standIns()[0].Poll()
	})
	r.wantEnd("afterwards", r.client(), "site")
}

func testRenewalOfAnExpiredCopyResetsWhatItHadLeftEncrypted(t *testing.T) {
	r, own := newSiteRig(t)
	certtest.Write(t, r.dir, "broker", r.ca.Issue(t, certtest.Leaf{Hosts: []string{brokerName}, Until: time.Now().Add(-time.Minute)}))
	r.standIns()[0].Poll()
	r.wantResetBy(func() {
		certtest.Write(t, r.dir, "broker", own)
		r.standIns()[0].Poll()
	})
	r.wantEnd("afterwards", r.client(), "site")
}

// A site without memory does not ask, so it has no pause that the test would have to wait for.
func testPermissionToSignResetsWhatEndsAtTheHub(t *testing.T) {
	r, _ := newSiteRig(t)
	r.renew(certtest.Leaf{Hosts: []string{"*.example.net"}})
	r.isFull = true
	r.wantResetBy(func() { r.setSign(new(true)) })
	r.isFull = false
	r.wantEnd("afterwards", r.client(), "site")
}

func TestOtherFilesResetWhatTheEarlierOnesHadLeftEncrypted(t *testing.T) {
	r, _ := newSiteRig(t)
	next := r.ca.Issue(t, certtest.Leaf{Hosts: []string{broker.Addr().String()}})
	r.listen(&tls.Config{Certificates: []tls.Certificate{next}})
	r.wantResetBy(func() {
		r.wantWays("encrypted 1")
		table := config.Adoption{Server: broker.String()}
		table.Certificate, table.PrivateKey = certtest.Write(t, r.dir, "other", next)
		r.Configure(&config.Config{Adoptions: []config.Adoption{table}})
	})
	r.wantEnd("afterwards", r.client(), "site")
}

// A reload does not show that the broker has changed, but the operator's request does.
func testReconnectResetsWhatTheBrokerHadKeptEncrypted(t *testing.T) {
	r, own := newSiteRig(t)
	r.listen(&tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAnyClientCert})
	r.wantResetBy(func() {
		r.standIns()[0].Retry()
		r.standIns()[0].EndDetours()
		r.listen(&tls.Config{Certificates: []tls.Certificate{own}})
		if n := r.site.Reconnect(); n != 1 {
			t.Errorf("%d connections are to be reset", n)
		}
	})
	r.wantEnd("afterwards", r.client(), "site")
}

func TestDeviceWhoseHelloRulesOutACheaperWayIsNeverReset(t *testing.T) {
	r, own := newSiteRig(t)
	r.listen(&tls.Config{Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS10})
	old, otherName := r.client(), &tls.Config{ServerName: "www.example.net", InsecureSkipVerify: true}
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for _, cfg := range []*tls.Config{old, otherName} {
		near, _, _, _ := r.dialSite()
		secured := tls.Client(near, cfg)
		defer secured.Close()
		before := exchange(secured, "hello")
		n := r.site.Reconnect()
		r.standIns()[0].EndDetours()
		if err := errors.Join(before, exchange(secured, "hello")); n != 0 || err != nil {
			t.Errorf("%d connections are to be reset: %v", n, err)
		}
	}
	r.wantWays("encrypted 1, encrypted 1")
}

// The expiry is the first reason that the hub finds, but is not the only one.
func TestRenewalResetsNoDeviceWhoseHelloRulesOutACheaperWay(t *testing.T) {
	for name, c := range map[string]struct {
		cfg    *tls.Config
		resets int
	}{
		"an ordinary device": {new(tls.Config), 1},
		"another name":       {&tls.Config{ServerName: "www.example.net"}, 0},
		"CBC":                {&tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newSiteRig(t)
			hosts := []string{broker.Addr().String()}
			r.renew(certtest.Leaf{Hosts: hosts, Until: time.Now().Add(-time.Minute)})
			near, _, _, _ := r.dialSite()
			c.cfg.InsecureSkipVerify = true
			secured := tls.Client(near, c.cfg)
			defer secured.Close()
			if err := exchange(secured, "hello"); err != nil {
				t.Fatal(err)
			}
			r.wantReason("expired")
			r.renew(certtest.Leaf{Hosts: hosts})
			if n := r.site.Reconnect(); n != c.resets {
				t.Errorf("%d connections are to be reset, want %d", n, c.resets)
			}
		})
	}
}

// The device's handshake succeeds, but it leaves as soon as the broker has accepted its login.
func TestDeviceThatBreaksOffAtEachLoginStaysEncrypted(t *testing.T) {
	const login = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"
	r, _ := newSiteRig(t)
	for range ways.Hub.Limit {
		near, _, _, done := r.dialSite()
		secured := tls.Client(near, r.client())
		if err := exchange(secured, login); err != nil {
			t.Fatal(err)
		}
		secured.Close()
		<-done
	}
	r.wantEnd("afterwards", r.client(), "encrypted")
}
