package e2e

import (
	"testing"

	"sheaf/internal/testbed/lab/userhost"
)

// Release 0.7.0 has adopted the broker, which goes on seeing the hub's address until device_addresses is turned on.
// The step of docs/upgrading.md then leads back to that release.
func TestUpgradeAndRollBackWithDeviceAddresses(t *testing.T) {
	forEachOrder(t, commit070, "0.7.0", testUpgradeWithDeviceAddresses)
}

func testUpgradeWithDeviceAddresses(t *testing.T, r upgradePlan) {
	l, dial, files := r.startWithTLSBroker(t)
	l.hub.WantOutput(adoptOnHub+files, "In effect.*exit 0")
	wantSignedFrom := func(source string) {
		t.Helper()
		before := l.hub.Status().Adopted[0].TLSAtSites
		l.awaitSource(dial, source)
		if a := l.hub.Status().Adopted[0]; a.TLSAtSites == before {
			t.Errorf("no further TLS has ended at the site: %+v", a)
		}
	}
	wantSignedFrom(hubAddress)
	r.upgrade(l.hub, func(*userhost.Host, bool) { wantSignedFrom(hubAddress) })

	l.hub.WantOutput(adoptOnHub+" device_addresses=true", "exit 0")
	source := mappedDevice
	wantSignedFrom(source)
	l.hub.WantOutput(r.hub.previous+" up --check", "device_addresses.*exit [^0]")

	r.rollBack(l.hub, func(h *userhost.Host) {
		if h == l.hub {
			l.hub.WantOutput(adoptOnHub+" device_addresses=false", "exit 0")
			source = hubAddress
		}
	}, func(*userhost.Host) { wantSignedFrom(source) })
	wantDoctors(l.hub, "ok +adoption")
}
