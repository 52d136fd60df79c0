//go:build !slim

package adoptrelay

import (
	"crypto/tls"
	"io"
	"testing"
	"time"

	"sheaf/netstack/certtest"
)

// wantResetBy checks that a device's connection lasts until cure is called, and is reset by the next poll.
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
	r.standIns()[0].EndDetours()
	if _, err := io.ReadAll(secured); err == nil {
		r.t.Error("the device gets a close instead of a reset")
	}
	<-done
}

// The broker restarts with a renewed certificate before the hub can read its key.
func TestRenewalResetsWhatItHadLeftEncrypted(t *testing.T) {
	r, _ := newSiteRig(t)
	next := r.ca.Issue(t, certtest.Leaf{Hosts: []string{broker.Addr().String()}})
	r.listen(&tls.Config{Certificates: []tls.Certificate{next}})
	r.wantResetBy(func() {
		certtest.Write(t, r.dir, "broker", next)
		r.standIns()[0].Poll()
	})
	r.wantEnd("afterwards", r.client(), "site")
}

func TestRenewalOfAnExpiredCopyResetsWhatItHadLeftEncrypted(t *testing.T) {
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
func TestPermissionToSignResetsWhatEndsAtTheHub(t *testing.T) {
	r, _ := newSiteRig(t)
	r.renew(certtest.Leaf{Hosts: []string{"*.example.net"}})
	r.isFull = true
	r.wantResetBy(func() { r.setSign(new(true)) })
	r.isFull = false
	r.wantEnd("afterwards", r.client(), "site")
}
