//go:build linux

package e2e

import (
	"slices"
	"testing"

	"sheaf/e2e/internal/lab/userhost"
)

// Devices have proved their client certificates to a hub of the last release. With every later pair of releases, their TLS
// ends at the site without a new proof.
func TestUpgradeAndRollBackWithClientCertificates(t *testing.T) {
	forEachOrder(t, testUpgradeWithClientCertificates)
}

func testUpgradeWithClientCertificates(t *testing.T, r upgradePlan) {
	l := newCertificateLab(t)
	l.startBroker(l.addDevices()["revoked"])
	l.devices = slices.DeleteFunc(l.devices, func(d *certifiedDevice) bool { return !d.isCopied })
	l.Hub.Sh("install " + r.hub.previous + " /usr/bin/sheaf")
	l.Plant.Sh("install " + r.site.previous + " /usr/bin/sheaf")
	l.AdoptFleet(l.chain.Flags() + l.ca.Flags())
	wantServed := func() {
		t.Helper()
		const served = "pump: own topic; valve: own topic"
		if got := l.fates(0); got != served+"; "+served {
			t.Errorf("the fates are %s", got)
		}
	}
	wantServed()
	// A hub that has just got a proof goes on ending that device's TLS for some seconds, unless it restarts.
	l.Hub.StartGateway("sheaf up")

	wantEndAtSite := func(changed *userhost.Host) {
		t.Helper()
		l.Plant.AwaitOutput("sheaf status --json", `"tunnel": true`)
		before := l.Hub.Status().Adopted[0].TLSAtSites
		wantServed()
		if s := l.Hub.Status().Adopted[0]; s.TLSAtSites-before != uint64(len(l.devices)) {
			t.Errorf("after the change at the %s, the site has not ended the TLS of all devices: %+v", changed.Name, s)
		}
	}
	r.upgrade(l.Hub, wantEndAtSite)
	r.rollBack(l.Hub, wantEndAtSite)
}
