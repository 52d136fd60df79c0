//go:build linux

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
	l.wantTLSAtSite(dial, hubAddress)
	r.upgrade(l.hub, func(*userhost.Host, bool) { l.wantTLSAtSite(dial, hubAddress) })

	l.hub.WantOutput(adoptOnHub+" device_addresses=true", "exit 0")
	source := mappedDevice
	l.wantTLSAtSite(dial, source)
	l.hub.WantOutput(r.hub.previous+" up --check", "device_addresses.*exit [^0]")

	r.rollBack(l.hub, func(h *userhost.Host) {
		if h == l.hub {
			l.hub.WantOutput(adoptOnHub+" device_addresses=false", "exit 0")
			source = hubAddress
		}
	}, func(*userhost.Host) { l.wantTLSAtSite(dial, source) })
	wantDoctors(l.hub, "ok +adoption")
}

// Release 0.8.0 has adopted the broker, which sees each device's address. With every pair of releases it goes on doing so,
// the device's TLS ends at the site, and doctor has no warning. The way back needs no step.
func TestUpgradeAndRollBackKeepDeviceAddresses(t *testing.T) {
	forEachOrder(t, commit080, "0.8.0", func(t *testing.T, r upgradePlan) {
		l, dial, files := r.startWithTLSBroker(t)
		l.hub.WantOutput(adoptOnHub+files, "In effect.*exit 0")
		l.hub.WantOutput(adoptOnHub+" device_addresses=true", "exit 0")
		wantDeviceAddress := func(*userhost.Host) {
			t.Helper()
			l.wantTLSAtSite(dial, mappedDevice)
			wantDoctors(l.hub, "ok +adoption")
		}
		l.wantTLSAtSite(dial, mappedDevice)
		r.upgrade(l.hub, func(h *userhost.Host, _ bool) { wantDeviceAddress(h) })
		r.rollBack(l.hub, func(*userhost.Host) {}, wantDeviceAddress)
	})
}
