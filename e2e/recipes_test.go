//go:build linux

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// A mosquittoRelease is the directory below which a release is installed. It is empty for Debian's.
type mosquittoRelease string

// forEachMosquitto runs a test with Debian's mosquitto and with a newer one. That is the one which
// make e2e has installed, unless E2E_MOSQUITTO names another directory with sbin/mosquitto.
func forEachMosquitto(t *testing.T, test func(*testing.T, mosquittoRelease)) {
	lab.ParallelUnlimited(t)
	t.Run("debian", func(t *testing.T) { test(t, "") })
	t.Run("newer", func(t *testing.T) { test(t, newerMosquitto(t)) })
}

// newerMosquitto returns the newer release, or skips the test.
func newerMosquitto(t *testing.T) mosquittoRelease {
	dir, err := filepath.Abs(cmp.Or(os.Getenv("E2E_MOSQUITTO"), "../bin/mosquitto"))
	if err == nil {
		_, err = os.Stat(dir + "/sbin/mosquitto")
	}
	if err != nil {
		t.Skipf("needs E2E_MOSQUITTO, or micromamba on the PATH of make e2e: %v", err)
	}
	return mosquittoRelease(dir)
}

// install replaces the host's broker. The host cannot see the repository's bin, so it gets a copy.
func (r mosquittoRelease) install(h *userhost.Host) {
	if r == "" {
		return
	}
	dir := filepath.Join(h.Lab.Dir, h.Name+"-mosquitto")
	h.Lab.Run("cp", "-a", string(r)+"/.", dir)
	h.Sh(fmt.Sprintf("ln -sf %[1]s/sbin/mosquitto /usr/sbin && ln -sf %[1]s/bin/mosquitto_passwd /usr/bin", dir))
}

// wantOfflineDelivery checks that a subscriber gets the messages that were published in its absence.
func wantOfflineDelivery(hub *userhost.Host, topic string, publisher, subscriber userhost.BrokerAccess) {
	hub.Lab.T.Helper()
	session := subscriber.LeaveSession(topic)
	lab.Eventually(hub.Lab.T, lab.HangGuard, func() string {
		log := hub.Sh("cat /var/log/mosquitto/mosquitto.log")
		return lab.MissingUnless(regexp.MustCompile("Client "+topic+" .*disconnected").MatchString(log), log)
	})
	publisher.SendEveryKind(topic)
	session.Resume().Want(userhost.QueuedKinds...)
	session.WantRetained()
}

// repairMosquitto runs the command with which doctor repairs an outdated recipe.
func repairMosquitto(h *userhost.Host) {
	h.Lab.T.Helper()
	out := h.Sh("sheaf doctor || true")
	fix := regexp.MustCompile(`warn +mosquitto .*\n.*run: (.*) && sudo service mosquitto restart`).FindStringSubmatch(out)
	if fix == nil {
		h.Lab.T.Fatalf("doctor has no repair:\n%s", out)
	}
	h.Sh(fix[1])
	h.RestartMosquitto()
	h.WantOutput("sheaf doctor", "ok +mosquitto")
}

// TestBrokerRecipe checks that the set-up of a new broker serves offline clients exactly as the stock broker
// does, and so does a stored recipe with per-listener settings after doctor's repair.
func TestBrokerRecipe(t *testing.T) { forEachMosquitto(t, testBrokerRecipe) }

func testBrokerRecipe(t *testing.T, release mosquittoRelease) {
	plant, hub := installedGateways(t)
	for _, h := range []*userhost.Host{plant, hub} {
		h.DisableOffloads("wan0")
		release.install(h)
	}
	t.Cleanup(hub.Lab.Relay(lab.CellularLink))
	hub.RestartMosquitto()
	local := userhost.BrokerAccess{Host: hub, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: ""}
	wantOfflineDelivery(hub, "control", local, local)

	followNewBrokerPage(plant, hub)
	local.User = "site"
	device := userhost.BrokerAccess{Host: plant, From: "10.99.0.2", Broker: "10.99.0.1:1883", User: "site"}
	check := func(recipe string) {
		wantOfflineDelivery(hub, recipe+"/commands", local, device)
		wantOfflineDelivery(hub, recipe+"/readings", device, local)
		plant.WantOutput(echoMessage+"10.99.0.1", "(?i)not authori[sz]ed")
		plant.WantOutput(echoMessage+"192.0.2.2 -u site -P "+userhost.BrokerPassword, "Connection refused")
	}
	check("current")

	const released = "tools/sheaf/internal/hostsetup/testdata/"
	hub.Sysctl("net.ipv6.ip_nonlocal_bind=1")
	hub.Sh("cp " + released + "listeners-0.3.0.conf /etc/mosquitto/conf.d/sheaf.conf")
	repairMosquitto(hub)
	check("repaired")

	plant.Sh("touch /etc/mosquitto/devices.passwd && cp " + released + "bridge-0.3.0.conf /etc/mosquitto/conf.d/store-and-forward.conf")
	repairMosquitto(plant)
}
