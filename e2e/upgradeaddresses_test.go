//go:build linux

package e2e

import (
	"testing"

	"sheaf/e2e/internal/lab/userhost"
)

// The last release has adopted the broker, which goes on seeing the hub's address until device_addresses is turned on.
// It sees each device's address from then on, also after the rollback.
func TestUpgradeAndRollBackWithDeviceAddresses(t *testing.T) {
	forEachOrder(t, func(t *testing.T, r upgradePlan) {
		l, dial, files := r.startWithTLSBroker(t)
		l.hub.WantOutput(adoptOnHub+files+" device_addresses=false", "In effect.*exit 0")
		l.wantTLSAtSite(dial, hubAddress)
		r.upgrade(l.hub, func(*userhost.Host) { l.wantTLSAtSite(dial, hubAddress) })

		l.hub.WantOutput(adoptOnHub+" device_addresses=true", "exit 0")
		l.wantTLSAtSite(dial, mappedDevice)
		r.rollBack(l.hub, func(*userhost.Host) { l.wantTLSAtSite(dial, mappedDevice) })
		wantDoctors(l.hub, "ok +adoption")
	})
}

// The last release has adopted the broker, which sees each device's address. With every pair of releases it goes on doing so,
// the device's TLS ends at the site, and doctor has no warning.
func TestUpgradeAndRollBackKeepDeviceAddresses(t *testing.T) {
	forEachOrder(t, func(t *testing.T, r upgradePlan) {
		l, dial, files := r.startWithTLSBroker(t)
		l.hub.WantOutput(adoptOnHub+files+" device_addresses=true", "In effect.*exit 0")
		r.upgradeAndRollBack(l.hub, func(*userhost.Host) {
			l.wantTLSAtSite(dial, mappedDevice)
			wantDoctors(l.hub, "ok +adoption")
		})
	})
}
