//go:build linux

package e2e

import (
	"fmt"
	"testing"

	"sheaf/e2e/internal/lab/userhost"
)

// The second hub takes over the sites and the enrolment, whether the first one is running or lost.
func TestReplaceANamedHub(t *testing.T) {
	t.Run("running", func(t *testing.T) {
		l := newSettingsLab(t)
		second := l.addSecondHub()
		l.retireFirstHub(second, l.hub)
		l.hub.WantOutput("sheaf invite yard", `lead to the hub "second".*exit 2`)
		l.hub.StopGateway()
		l.wantOnlyHub(second)
	})
	t.Run("lost", func(t *testing.T) {
		l := newSettingsLab(t)
		second := l.addSecondHub()
		l.hub.StopGateway()
		l.awaitState(second, "pump", "current")
		l.pump.WantOutput("sheaf join --refresh", "This site is pump")
		l.retireFirstHub(second)
		l.wantOnlyHub(second)
	})
}

// retireFirstHub follows the manual on the running hubs, of which the first in the list remains.
func (l *settingsLab) retireFirstHub(running ...*userhost.Host) {
	l.hosts["every running hub"] = running
	l.hosts["the remaining hubs"] = running[:1]
	followSteps(l.T, l.hosts, pagesInstructions(l.T, "docs/hubs.md#Retire or replace a hub"))
	l.awaitState(running[0], "plant-7", "current")
	l.awaitState(running[0], "pump", "current")
}

// wantOnlyHub checks that the sites take later settings from the second hub, and that it enrols a new site.
func (l *settingsLab) wantOnlyHub(second *userhost.Host) {
	second.Sh("sheaf set window=7ms")
	l.awaitState(second, "pump", "current")
	l.pump.WantOutput("sheaf set", "window +7ms")
	if hubs := l.pump.Status().Peers; len(hubs) != 1 || hubs[0].Name != "second" {
		l.T.Errorf("the site has the hubs %+v", hubs)
	}
	l.wantMessages("10.2.0.10")

	depot := l.addHost("depot", 5)
	depot.Peer = second
	second.Enrol("sheaf invite depot")
	depot.Enrol("sheaf join TOKEN --yes")
	depot.StartGateway("sheaf up")
	l.awaitState(second, "depot", "current")
	second.WantOutput("sheaf peer remove depot", `^Removed peer depot.\s+exit 0`)

	// A stored file may still have the retired hub's endpoint in [enrol].
	second.Sh(`sed -i '/^\[enrol\]/,/^pool/s/192.0.2.4/192.0.2.2/' /etc/sheaf/sheaf.toml`)
	second.WantOutput("sheaf invite yard", "leads to 192.0.2.2:4747, which is not in the list.*exit 0")
}

func TestJoinBeforeTheOtherHubIsReady(t *testing.T) {
	l := newSettingsLab(t)
	second := l.addSecondHub()
	table := fmt.Sprintf(`[[enrol.hub]]\nname = "second"\nendpoint = "192.0.2.4:4747"\nfingerprint = %q\n`, second.Status().Fingerprint)
	l.hub.Sh("printf '" + table + "' >>/etc/sheaf/sheaf.toml && sheaf reload")
	l.hub.WantOutput("sheaf invite depot 2>&1 >"+l.Dir+"/token", "copy its peer file to the other hubs.*exit 0")
	depot := l.addHost("depot", 5)
	join := "sheaf join <" + l.Dir + "/token"
	const lacksFile = "warn +peer +second .*copy this site's peer file.*exit 0"
	depot.WantOutput(join, lacksFile)
	depot.WantOutput("sheaf doctor", "FAIL +peer +second .*copy this site's peer file.*exit 1")
	depot.StartGateway("sheaf up")
	l.awaitState(l.hub, "depot", "current")
	depot.WantOutput(join, lacksFile)

	depot.StopGateway()
	second.StopGateway()
	depot.WantOutput(join, "warn +peer +second cannot be reached.*exit 0")
	l.hub.WantOutput("sheaf peer remove depot", "can still connect to the other hubs.*sheaf peer remove depot.*exit 0")
}
