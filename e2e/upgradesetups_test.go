//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/engine/version"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/released"
)

// An upgradePlan takes a hub and a site from the last release to this one and back, as docs/upgrading.md describes.
type upgradePlan struct {
	hub, site programs
	hubFirst  bool
}

// programs has the paths of one gateway's program in both releases.
type programs struct{ previous, current string }

// forEachOrder runs a test with the hub upgraded first, and with the site upgraded first.
func forEachOrder(t *testing.T, test func(*testing.T, upgradePlan)) {
	lab.Require(t)
	full := programs{buildRelease(t), lab.Sheaf(t)}
	lab.ParallelUnlimited(t) // A first build would take the CPUs from the parallel tests for minutes.
	for name, hubFirst := range map[string]bool{"hub first": true, "site first": false} {
		t.Run(name, func(t *testing.T) { test(t, upgradePlan{full, full, hubFirst}) })
	}
}

func (r upgradePlan) order(hub *userhost.Host) []*userhost.Host {
	if r.hubFirst {
		return []*userhost.Host{hub, hub.Peer}
	}
	return []*userhost.Host{hub.Peer, hub}
}

func (r upgradePlan) programsOf(h, hub *userhost.Host) programs {
	if h == hub {
		return r.hub
	}
	return r.site
}

// upgrade gives one gateway after the other the current release, and calls check after each.
func (r upgradePlan) upgrade(hub *userhost.Host, check func(upgraded *userhost.Host)) {
	for _, h := range r.order(hub) {
		changeRelease(h, r.programsOf(h, hub).current, version.Number)
		hub.Peer.AwaitSplit("plant")
		check(h)
	}
}

// rollBack returns the gateways to the last release in the reverse order, and calls check after each.
func (r upgradePlan) rollBack(hub *userhost.Host, check func(returned *userhost.Host)) {
	for _, h := range slices.Backward(r.order(hub)) {
		changeRelease(h, r.programsOf(h, hub).previous, released.Version)
		hub.Peer.AwaitSplit("plant")
		check(h)
	}
}

// upgradeAndRollBack calls check before the upgrade with the hub, and then with each gateway whose release has changed.
func (r upgradePlan) upgradeAndRollBack(hub *userhost.Host, check func(changed *userhost.Host)) {
	check(hub)
	r.upgrade(hub, check)
	r.rollBack(hub, check)
}

// wantDoctors checks that doctor has a finding, and neither a warning nor a failure, at the hub and at its site.
func wantDoctors(hub *userhost.Host, finding string) {
	hub.Lab.T.Helper()
	for _, h := range []*userhost.Host{hub, hub.Peer} {
		h.WantOutput("sheaf doctor", finding+".*no problems found")
	}
}

const (
	tlsBrokerOnHub = "gw.example.net:8883"
	hubAddress     = "192.0.2.2"
	adoptForPlant  = "sheaf set --site plant adopt+=" + tlsBrokerOnHub
)

// startWithTLSBroker connects two gateways of the last release, and starts a TLS broker on the hub.
// It returns the flags with which mosquitto's clients reach the broker, and those with which set gets its certificate.
func (r upgradePlan) startWithTLSBroker(t *testing.T) (l *brokerLab, dial, files string) {
	l, ca := newBrokerLabWith(t, r.hub.previous, false), certtest.NewCA(t, "CA")
	caFile := l.Dir + "/ca.crt"
	certtest.WriteFile(t, caFile, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	dial = "-h gw.example.net -p 8883 --cafile " + caFile
	certificate, key := certtest.Write(t, l.Dir, "broker", ca.Issue(t, certtest.Leaf{Hosts: []string{"gw.example.net"}, Until: time.Now().AddDate(1, 0, 0)}))
	l.broker = startListeners(l.hub, "listener 8883 0.0.0.0\nallow_anonymous true\ncertfile "+certificate+"\nkeyfile "+key+"\n")
	l.hub.Sh("nft delete table inet closed")
	l.site.Sh("install " + r.site.previous + " /usr/bin/sheaf")
	l.join()
	return l, dial, " --certificate " + certificate + " --key " + key
}

// The hub adopts its broker as soon as it has been upgraded, whichever release its site runs. The adoption outlasts the rollback,
// and the last release can end it.
func TestUpgradeAndRollBackWithAdoption(t *testing.T) {
	forEachOrder(t, func(t *testing.T, r upgradePlan) {
		l, dial, files := r.startWithTLSBroker(t)
		wantDirect := func() {
			t.Helper()
			l.awaitSource(dial, siteAddress)
			l.site.WantOutput(listRules, "^0\n")
			wantDoctors(l.hub, "ok +peer")
		}
		wantAdopted := func() {
			t.Helper()
			l.wantTLSAtSite(dial, mappedDevice)
			wantDoctors(l.hub, "ok +adoption")
		}
		want := wantDirect
		want()

		r.upgrade(l.hub, func(upgraded *userhost.Host) {
			if upgraded == l.hub {
				l.hub.WantOutput(adoptForPlant+files, "In effect.*exit 0")
				want = wantAdopted
			}
			want()
		})
		r.rollBack(l.hub, func(*userhost.Host) { wantAdopted() })
		l.hub.WantOutput("sheaf set --site plant adopt-="+tlsBrokerOnHub, "In effect.*exit 0")
		wantDirect()
	})
}

// The last release has adopted the broker, and ends the device's TLS at the hub. The device uses the tunnel with every pair of
// releases, in both modes.
func TestUpgradeAndRollBackWhileAdopted(t *testing.T) {
	forEachOrder(t, func(t *testing.T, r upgradePlan) {
		l, dial, files := r.startWithTLSBroker(t)
		l.hub.WantOutput(adoptForPlant+files+" sign=false device_addresses=false", "In effect.*exit 0")
		wantDecrypted := func() {
			t.Helper()
			before := l.site.Status().Peers[0].Lanes[0].TLS.Records
			l.awaitSource(dial, hubAddress)
			if l.site.Status().Peers[0].Lanes[0].TLS.Records == before {
				t.Error("the site has decrypted nothing")
			}
		}
		r.upgradeAndRollBack(l.hub, func(*userhost.Host) {
			wantDecrypted()
			wantDoctors(l.hub, "ok +adoption")
			l.hub.WantOutput("sheaf set split.enabled=false", "In effect.*exit 0")
			wantDecrypted()
			l.hub.WantOutput("sheaf set split.enabled=true", "In effect.*exit 0")
		})
	})
}

// The last release has adopted the broker. The device's TLS ends at a slim site with every pair of releases.
func TestUpgradeAndRollBackWithSlimSite(t *testing.T) {
	lab.Require(t)
	slim := programs{buildRelease(t, "slim"), lab.SlimSheaf(t)}
	forEachOrder(t, func(t *testing.T, r upgradePlan) {
		r.site = slim
		l, dial, files := r.startWithTLSBroker(t)
		l.hub.WantOutput(adoptForPlant+files+" device_addresses=false", "In effect.*exit 0")
		r.upgradeAndRollBack(l.hub, func(*userhost.Host) {
			l.wantTLSAtSite(dial, hubAddress)
			wantDoctors(l.hub, "ok +adoption")
			l.site.WantOutput("sheaf version", "slim")
		})
	})
}

// redirectAdopted sends the devices' connections to port 8883 to the gateway's redirect port, while the gateway steers their
// server into the tunnel. The gateway's policy rules take the server's port from the upper half of the mark.
const redirectAdopted = `table inet sheaf_adopted { chain clients { type nat hook prerouting priority -100;
	ip saddr 10.1.0.0/16 tcp dport 8883 meta mark set meta mark xor 0x22b30000 \
		fib daddr . mark oifname "sheaf0" meta mark set meta mark xor 0x22b30000 redirect to :4748
	ip saddr 10.1.0.0/16 tcp dport 8883 meta mark set meta mark xor 0x22b30000
}; }`

// A slim site has the key redirect and its own NAT rules. With every pair of releases, a device reaches an adopted TLS broker
// in split mode. After a second upgrade, the site does without the rules.
func TestUpgradeAndRollBackWithRedirect(t *testing.T) {
	lab.Require(t)
	slim := programs{buildRelease(t, "slim"), lab.SlimSheaf(t)}
	forEachOrder(t, func(t *testing.T, r upgradePlan) {
		r.site = slim
		l, dial, files := r.startWithTLSBroker(t)
		editSite := func(script string) {
			l.site.Sh("sed -i '" + script + "' /etc/sheaf/sheaf.toml")
			l.site.StartGateway("sheaf up")
			l.site.AwaitSplit("plant")
		}
		l.site.Run("nft", redirectAdopted)
		editSite(`/^\[split]/a redirect = 4748`)
		l.hub.WantOutput(adoptForPlant+files+" device_addresses=false", "In effect.*exit 0")
		wantMessage := func(*userhost.Host) {
			t.Helper()
			before := l.site.Status().Peers[0].Split.Opened
			l.awaitSource(dial, hubAddress)
			if l.site.Status().Peers[0].Split.Opened == before {
				t.Error("the connection did not use split mode")
			}
			wantDoctors(l.hub, "ok +adoption")
		}
		r.upgradeAndRollBack(l.hub, wantMessage)

		r.upgrade(l.hub, func(*userhost.Host) {})
		l.site.Sh("nft delete table inet sheaf_adopted")
		editSite("/^redirect/d")
		wantMessage(nil)
	})
}

// The last release has installed a bridge. It delivers with every pair of releases, and the messages that it has
// queued outlast a new installation by either release.
func TestUpgradeAndRollBackWithBridge(t *testing.T) { forEachOrder(t, testUpgradeWithBridge) }

func testUpgradeWithBridge(t *testing.T, r upgradePlan) {
	lab.Parallel(t)
	plant, hub := userhost.NewGateways(lab.New(t, 0))
	hub.Sh("install " + r.hub.previous + " /usr/bin/sheaf")
	plant.Sh("install " + r.site.previous + " /usr/bin/sheaf")
	hub.RestartMosquitto()
	hub.Enrol("sheaf init --metered --broker --endpoint " + hubAddress + " --yes")
	hub.StartGateway("sheaf up")
	hub.Enrol("sheaf invite plant")
	plant.Enrol("sheaf join TOKEN --yes")
	plant.StartGateway("sheaf up")
	plant.UseMosquittoService()
	plant.Sh("echo " + userhost.BrokerPassword + " >/run/password")
	plant.WantOutput("sheaf bridge --install --user site --password-file /run/password --device-password-file /run/password", "ok +bridge.*exit 0")

	centre := userhost.BrokerAccess{Host: hub, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "site"}.Connect("centre", nil)
	centre.SubscribeTo("site/#")
	published := 0
	publish := func() string {
		published++
		payload := fmt.Sprint("reading ", published)
		device := userhost.BrokerAccess{Host: plant, From: "127.0.0.1", Broker: "127.0.0.1:1883", User: "device"}.Connect("sensor", nil)
		defer device.Disconnect(1000)
		device.Send("site/plant/sensor", 1, payload)
		return payload
	}
	// At QoS 1, a restart can repeat an earlier message.
	wantDelivery := func(payload string) {
		t.Helper()
		lab.Eventually(t, userhost.CommandTimeout, func() string {
			return lab.MissingUnless(slices.Contains(centre.Take(), payload), "the centre lacks "+payload)
		})
	}
	installWithQueue := func() {
		t.Helper()
		hub.StopGateway()
		queued := publish()
		plant.WantOutput("sheaf bridge --install", "Restarted mosquitto")
		hub.StartGateway("sheaf up")
		wantDelivery(queued)
		plant.AwaitOutput("sheaf doctor", "(?s)ok +bridge.*no problems found")
	}
	wantDelivery(publish())
	check := func(changed *userhost.Host) {
		wantDelivery(publish())
		if changed == plant {
			installWithQueue()
		}
	}
	r.upgrade(hub, check)
	r.rollBack(hub, check)
}

// The site is upgraded during an outage. Its broker has a queue, and a copy of a command that the new gateway has never seen.
func TestUpgradeOfABridgeDuringAnOutage(t *testing.T) {
	lab.Require(t)
	previous := buildRelease(t)
	forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
		const valve = "cmd/plant-7/valve"
		s := newBridgedSite(t, release)
		changeRelease(s.plant, previous, released.Version)
		s.install("", "ok +bridge.*exit 0")
		publish(s.central, "-r -m old -t "+valve)
		awaitRetained(s.local, valve, "old")
		s.hub.StopGateway()
		s.plant.Sh("service mosquitto restart")
		s.plant.AwaitOutput("ss -ltn", ":1883 ")
		publish(s.central, "-r -m new -t "+valve)
		centre, backlog := s.listen("site/n"), lab.Numbered("stored", 500)
		s.local.Connect("sensor", nil).Send("site/n", 1, backlog...)

		changeRelease(s.plant, lab.Sheaf(t), version.Number)
		s.plant.WantOutput("sheaf bridge --install", "Restarted mosquitto")
		s.hub.StartGateway("sheaf up")
		if got := centre.TakeAtLeast(len(backlog), userhost.CommandTimeout); !slices.Equal(got, backlog) {
			t.Errorf("the %d messages that have arrived are not those that were stored, in order", len(got))
		}
		s.plant.AwaitOutput("sheaf doctor", "ok +bridge .*its queue is empty")
		awaitRetained(s.central, valve, "new")
		awaitRetained(s.local, valve, "new")
		publish(s.local, "-r -m done -t "+valve+"/reply")
		awaitRetained(s.central, valve+"/reply", "done")
	})
}

// A site has joined with --tls, and its devices have identities. With every pair of releases, they reach the broker on both of
// its ports, and the provider's other services through passthrough.
func TestUpgradeAndRollBackWithCloud(t *testing.T) {
	forEachOrder(t, func(t *testing.T, r upgradePlan) {
		lab.ParallelUnlimited(t)
		for _, port := range []string{"8883", "443"} {
			t.Run(port, func(t *testing.T) { testUpgradeWithCloud(t, r, port) })
		}
	})
}

func testUpgradeWithCloud(t *testing.T, r upgradePlan, port string) {
	l := deployment.New(t, deployment.Setup{IP: deployment.OverIPv4})
	cloud := deployment.StartProvider(l.Hub.LAN)
	cloud.PublishTo(l.Hub, "10.2.0.10")
	serveHTTPS(t, l.Hub.LAN, cloud.CA, "8443")
	centre := cloud.Application().Connect("centre", nil)
	centre.SubscribeTo("site/#")
	devices := map[string]deployment.CloudIdentity{"meter": cloud.Register("meter"), "pump": cloud.Register("pump")}
	var identities, alpn string
	for _, id := range devices {
		identities += " --certificate " + id.Certificate + " --key " + id.Key
	}
	if port == "443" {
		alpn = " --broker-alpn x-amzn-mqtt-ca"
	}
	l.Hub.Sh("install " + r.hub.previous + " /usr/bin/sheaf")
	l.Plant.Sh("install " + r.site.previous + " /usr/bin/sheaf && echo 10.99.0.1 " + providerName + " >>/etc/hosts")
	l.InitHub("--broker mqtts://" + providerName + ":" + port + alpn)
	l.Join(identities, " --tls")
	l.Plant.Sh("cp /etc/sheaf/tls-ca.crt /run/device-ca.crt") // The devices keep this file throughout.

	wantMessages := func(port string) {
		t.Helper()
		for name, id := range devices {
			l.Plant.Sh(fmt.Sprintf("timeout 30 mosquitto_pub -q 1 -t site/x -m %[1]s -i %[1]s -h %s -p %s --tls-alpn x-amzn-mqtt-ca --cafile /run/device-ca.crt --cert %s --key %s",
				name, providerName, port, id.Certificate, id.Key))
			centre.Want(name)
		}
	}
	r.upgradeAndRollBack(l.Hub, func(*userhost.Host) {
		wantMessages("8883")
		wantMessages("443")
		l.Plant.WantOutput(fmt.Sprintf("curl -sS --noproxy '*' -d x --cacert %s --cert %s --key %s https://%s:8443",
			cloud.WriteCA(), devices["pump"].Certificate, devices["pump"].Key, providerName), "^1 from AWS")
		wantDoctors(l.Hub, "ok +reachability")
	})
}
