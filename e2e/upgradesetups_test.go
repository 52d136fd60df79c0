//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/version"
	"sheaf/internal/testbed/lab"
	"sheaf/internal/testbed/lab/deployment"
	"sheaf/internal/testbed/lab/userhost"
	"sheaf/netstack/certtest"
)

// An upgradePlan takes a hub and a site from an earlier release to this one and back, as docs/upgrading.md describes.
type upgradePlan struct {
	hub, site      programs
	previousNumber string
	hubFirst       bool
}

// programs has the paths of one gateway's program in both releases.
type programs struct{ previous, current string }

const commit050, commit060, commit070, commit080 = "0b31ef2", "da02fac1", "ed8dd47a", "947bef49"

// forEachOrder runs a test with the hub upgraded first, and with the site upgraded first.
func forEachOrder(t *testing.T, commit, number string, test func(*testing.T, upgradePlan)) {
	lab.Require(t)
	full := programs{buildRelease(t, commit), lab.Sheaf(t)}
	lab.ParallelUnlimited(t) // A first build would take the CPUs from the parallel tests for minutes.
	for name, hubFirst := range map[string]bool{"hub first": true, "site first": false} {
		t.Run(name, func(t *testing.T) { test(t, upgradePlan{full, full, number, hubFirst}) })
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
func (r upgradePlan) upgrade(hub *userhost.Host, check func(upgraded *userhost.Host, isLast bool)) {
	for i, h := range r.order(hub) {
		changeRelease(h, r.programsOf(h, hub).current, version.Number)
		hub.Peer.AwaitSplit("plant")
		check(h, i == 1)
	}
}

// rollBack returns the gateways to the earlier release in the reverse order. It calls prepare before each, and check after it.
func (r upgradePlan) rollBack(hub *userhost.Host, prepare func(*userhost.Host), check func(returned *userhost.Host)) {
	for _, h := range slices.Backward(r.order(hub)) {
		prepare(h)
		changeRelease(h, r.programsOf(h, hub).previous, r.previousNumber)
		hub.Peer.AwaitSplit("plant")
		check(h)
	}
}

// wantDoctors checks that doctor has a finding, and neither a warning nor a failure, at the hub and at its site.
func wantDoctors(hub *userhost.Host, finding string) {
	hub.Lab.T.Helper()
	for _, h := range []*userhost.Host{hub, hub.Peer} {
		h.WantOutput("sheaf doctor", finding+".*no problems found")
	}
}

// wantAdoptionAcross050 checks doctor at gateways that each run release 0.5.0 or this one, after a device has connected.
// Only a new hub with an old site has a warning, because that site cannot end the device's TLS.
func wantAdoptionAcross050(hub *userhost.Host) {
	hub.Lab.T.Helper()
	isOld := func(h *userhost.Host) bool { return strings.Contains(h.Sh("sheaf version"), "sheaf 0.5.0") }
	if isOld(hub) || !isOld(hub.Peer) {
		wantDoctors(hub, "ok +adoption")
		return
	}
	hub.WantOutput("sheaf doctor", "ok +adoption.*no failures, 1 warning.*the site runs a release before 0.6.0")
	hub.Peer.WantOutput("sheaf doctor", "ok +adoption.*no problems found")
}

// The hub adopts its broker as soon as it has been upgraded. The device moves into the tunnel once the site
// has been upgraded too, and keeps its direct path at all other times.
func TestUpgradeAndRollBackWithAdoption(t *testing.T) {
	forEachOrder(t, "b2455ea", "0.4.0", testUpgradeWithAdoption)
}

const tlsBrokerOnHub, hubAddress = "gw.example.net:8883", "192.0.2.2"

// startWithTLSBroker connects two gateways of the earlier release, and starts a TLS broker on the hub.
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

// wantTLSEndsAtSite checks that the device uses the tunnel, and that the hub has signed a handshake for the site.
func (l *brokerLab) wantTLSEndsAtSite(dial, source string) {
	l.T.Helper()
	l.awaitSource(dial, source)
	if a := l.hub.Status().Adopted[0]; a.TLSAtSites == 0 {
		l.T.Errorf("no TLS has ended at the site: %+v", a)
	}
}

func testUpgradeWithAdoption(t *testing.T, r upgradePlan) {
	const server = tlsBrokerOnHub
	l, dial, files := r.startWithTLSBroker(t)
	wantDirect := func() {
		t.Helper()
		l.awaitSource(dial, siteAddress)
		l.site.WantOutput(listRules, "^0\n")
		wantDoctors(l.hub, "ok +peer")
	}
	wantDirect()

	r.upgrade(l.hub, func(upgraded *userhost.Host, isLast bool) {
		if upgraded == l.hub {
			outcome := map[bool]string{false: "needs an upgrade for adopt.*exit 1", true: "In effect.*exit 0"}[isLast]
			l.hub.WantOutput("sheaf set --site plant adopt+="+server+files, outcome)
		}
		if !isLast {
			wantDirect()
		}
	})
	l.wantTLSEndsAtSite(dial, mappedDevice)
	wantDoctors(l.hub, "ok +adoption")
	l.hub.WantOutput("sheaf set adopt+="+server, "In effect.*exit 0")

	l.hub.WantOutput(r.hub.previous+" up --check", "exit [^0]")
	r.rollBack(l.hub, func(h *userhost.Host) {
		switch {
		case h == l.hub:
			l.hub.WantOutput("sheaf set adopt-="+server, "exit 0")
		case r.hubFirst: // The site returns before the hub.
			l.hub.WantOutput("sheaf set --site plant adopt-="+server, "In effect.*exit 0")
		}
	}, func(*userhost.Host) { wantDirect() })
	l.site.WantOutput("sheaf ping -c 1 hub", "exit 0")
}

// Release 0.5.0 has adopted the broker. The device uses the tunnel with every pair of releases, in both modes.
// Its TLS ends at the site while both gateways are new, and otherwise at the hub.
func TestUpgradeAndRollBackWhileAdopted(t *testing.T) {
	forEachOrder(t, commit050, "0.5.0", testUpgradeWhileAdopted)
}

func testUpgradeWhileAdopted(t *testing.T, r upgradePlan) {
	l, dial, files := r.startWithTLSBroker(t)
	l.hub.WantOutput("sheaf set --site plant adopt+="+tlsBrokerOnHub+files, "In effect.*exit 0")
	wantDecrypted := func() {
		t.Helper()
		before := l.site.Status().Peers[0].Lanes[0].TLS.Records
		l.awaitSource(dial, hubAddress)
		if l.site.Status().Peers[0].Lanes[0].TLS.Records == before {
			t.Error("the site has decrypted nothing")
		}
	}
	wantEndAtHub := func() {
		t.Helper()
		wantDecrypted()
		wantAdoptionAcross050(l.hub)
	}
	wantEndAtHub()
	r.upgrade(l.hub, func(_ *userhost.Host, isLast bool) {
		if isLast {
			l.wantTLSEndsAtSite(dial, hubAddress)
			wantDoctors(l.hub, "ok +adoption")
			return
		}
		wantEndAtHub()
		l.hub.WantOutput("sheaf set split.enabled=false", "In effect.*exit 0")
		wantDecrypted()
		l.hub.WantOutput("sheaf set split.enabled=true", "In effect.*exit 0")
	})
	r.rollBack(l.hub, func(*userhost.Host) {}, func(*userhost.Host) { wantEndAtHub() })
}

// Release 0.6.0 has adopted the broker. The device's TLS ends at the site with every pair of releases, and with either build.
func TestUpgradeAndRollBackWithSignedTLS(t *testing.T) {
	lab.Require(t)
	slim := programs{buildRelease(t, commit060, "slim"), lab.SlimSheaf(t)}
	forEachOrder(t, commit060, "0.6.0", func(t *testing.T, r upgradePlan) {
		lab.ParallelUnlimited(t)
		t.Run("full", func(t *testing.T) { testUpgradeWithSignedTLS(t, r) })
		withSlimSite := r
		withSlimSite.site = slim
		t.Run("slim", func(t *testing.T) { testUpgradeWithSignedTLS(t, withSlimSite) })
	})
}

func testUpgradeWithSignedTLS(t *testing.T, r upgradePlan) {
	l, dial, files := r.startWithTLSBroker(t)
	l.hub.WantOutput("sheaf set --site plant adopt+="+tlsBrokerOnHub+files, "In effect.*exit 0")
	wantSigned := func(*userhost.Host) {
		t.Helper()
		l.wantTLSAtSite(dial, hubAddress)
		wantDoctors(l.hub, "ok +adoption")
	}
	wantSigned(nil)
	r.upgrade(l.hub, func(h *userhost.Host, _ bool) { wantSigned(h) })
	r.rollBack(l.hub, func(*userhost.Host) {}, wantSigned)
}

// A slim site of release 0.5.0 has the NAT rules that its join and its doctor have printed. With every pair of releases,
// a device reaches an adopted TLS broker in split mode. After a second upgrade, the site does without the rules.
func TestUpgradeAndRollBackWithSlimSite(t *testing.T) {
	lab.Require(t)
	slim := programs{buildRelease(t, commit050, "slim"), lab.SlimSheaf(t)}
	forEachOrder(t, commit050, "0.5.0", func(t *testing.T, r upgradePlan) {
		r.site = slim
		l, dial, files := r.startWithTLSBroker(t)
		l.hub.WantOutput("sheaf set --site plant adopt+="+tlsBrokerOnHub+files, "In effect.*exit 0")
		l.site.Enrol("sheaf join --refresh --yes")
		l.site.Sh(`sheaf doctor | sed -n -e 's/; also .*//' -e 's/.*fix: run as root: //p' | sh -e`)
		wantMessage := func(*userhost.Host) {
			t.Helper()
			before := l.site.Status().Peers[0].Split.Opened
			l.awaitSource(dial, hubAddress)
			if l.site.Status().Peers[0].Split.Opened == before {
				t.Error("the connection did not use split mode")
			}
			l.site.WantOutput("sheaf version", "slim")
			wantAdoptionAcross050(l.hub)
		}
		wantMessage(nil)
		r.upgrade(l.hub, func(h *userhost.Host, _ bool) { wantMessage(h) })
		r.rollBack(l.hub, func(*userhost.Host) {}, wantMessage)

		r.upgrade(l.hub, func(*userhost.Host, bool) {})
		l.site.Sh("nft delete table inet sheaf_split && nft delete table inet sheaf_adopted && sed -i /^redirect/d /etc/sheaf/sheaf.toml")
		l.site.StartGateway("sheaf up")
		l.site.AwaitSplit("plant")
		wantMessage(nil)
	})
}

// An earlier release has installed a bridge. It delivers with every pair of releases, and the messages that it has
// queued outlast the steps of docs/reference/upgrading-before-0.6.md, and the way back.
func TestUpgradeAndRollBackWithBridge(t *testing.T) {
	forEachOrder(t, commit050, "0.5.0", testUpgradeWithBridge)
}

func TestUpgradeAndRollBackWithRelayedBridge(t *testing.T) {
	forEachOrder(t, commit060, "0.6.0", testUpgradeWithBridge)
}

func testUpgradeWithBridge(t *testing.T, r upgradePlan) {
	const (
		firstInstall = "echo " + userhost.BrokerPassword + " >/run/password && sheaf bridge --install --user site --password-file /run/password"
		uninstall    = "mv /etc/mosquitto/conf.d/sheaf-bridge.conf /run && rm /etc/sheaf/sheaf.bridge"
	)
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
	plant.WantOutput(firstInstall+" --device-password-file /run/password", "ok +bridge.*exit 0")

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
	installWithQueue := func(line string) {
		t.Helper()
		hub.StopGateway()
		queued := publish()
		plant.WantOutput(line, "Restarted mosquitto")
		hub.StartGateway("sheaf up")
		wantDelivery(queued)
		plant.AwaitOutput("sheaf doctor", "(?s)ok +bridge.*no problems found")
	}
	wantDelivery(publish())
	isRelayed := r.previousNumber == "0.6.0"
	r.upgrade(hub, func(upgraded *userhost.Host, _ bool) {
		wantDelivery(publish())
		if upgraded != plant {
			return
		}
		if isRelayed {
			plant.WantOutput("sheaf doctor", "renames what devices publish.*sheaf bridge --install")
		} else {
			plant.WantOutput("sheaf doctor", "written by sheaf 0.5.0.*sheaf bridge --install")
		}
		installWithQueue("sheaf bridge --install")
	})
	r.rollBack(hub, func(h *userhost.Host) {
		if h == plant && !isRelayed {
			plant.Sh(uninstall)
		}
	}, func(returned *userhost.Host) {
		if returned == plant {
			installWithQueue(firstInstall)
		}
		wantDelivery(publish())
	})
}

// The site is upgraded during an outage. Its broker has a queue, and a copy of a command that the new gateway has never seen.
func TestUpgradeOfABridgeDuringAnOutage(t *testing.T) {
	lab.Require(t)
	previous := map[string]string{"0.5.0": buildRelease(t, commit050), "0.6.0": buildRelease(t, commit060)}
	lab.ParallelUnlimited(t)
	for number, program := range previous {
		t.Run(number, func(t *testing.T) {
			forEachMosquitto(t, func(t *testing.T, release mosquittoRelease) {
				const valve = "cmd/plant-7/valve"
				s := newBridgedSite(t, release)
				changeRelease(s.plant, program, number)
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
		})
	}
}

// A site has joined with --tls, and its devices have identities. After the upgrade it gets passthrough and
// strict identities, which the way back removes again. On port 443, passthrough replaces a part of the site's first table.
func TestUpgradeAndRollBackWithCloud(t *testing.T) {
	forEachOrder(t, "b2455ea", "0.4.0", func(t *testing.T, r upgradePlan) {
		lab.ParallelUnlimited(t)
		for _, port := range []string{"8883", "443"} {
			t.Run(port, func(t *testing.T) { testUpgradeWithCloud(t, r, port) })
		}
	})
}

func testUpgradeWithCloud(t *testing.T, r upgradePlan, port string) {
	const (
		otherServices   = "10.99.0.1:443,10.99.0.1:8443"
		passthrough     = `printf '\n[[upstream]]\nserver = ["10.99.0.1:%[1]d"]\nto = "broker.example.com:%[1]d"\npassthrough = true\n' >>/etc/sheaf/sheaf.toml`
		restorePeerFile = `sed -i -e '/^strict_identities/d' -e 's/^version = 3/version = 2/' /var/lib/sheaf/peers/*.toml`
		// removePassthrough deletes each paragraph that has the key.
		removePassthrough = `awk -v RS= -v ORS='\n\n' '!/passthrough = true/' /etc/sheaf/sheaf.toml >/run/edited && cat /run/edited >/etc/sheaf/sheaf.toml`
	)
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
		wantDoctors(l.Hub, "ok +reachability")
	}
	wantMessages(port)
	r.upgrade(l.Hub, func(*userhost.Host, bool) { wantMessages(port) })

	l.Hub.Sh(fmt.Sprintf(passthrough, 443) + " && " + fmt.Sprintf(passthrough, 8443))
	l.Hub.StartGateway("sheaf up")
	l.Hub.Sh("sheaf set reach+=" + otherServices)
	joinAgain := func() {
		// Through a running gateway, join would probe the broker. If that connection were still closing at the
		// restart, the doctor of an older release would report it as a client in packet mode.
		l.Plant.StopGateway()
		l.Plant.Enrol("sheaf join --tls")
		l.Plant.StartGateway("sheaf up")
		l.Plant.AwaitSplit("plant")
	}
	joinAgain()
	l.Hub.Sh("sheaf set --site plant strict_identities=true")
	wantMessages("8883")
	wantMessages("443")
	l.Plant.WantOutput(fmt.Sprintf("curl -sS --noproxy '*' -d x --cacert %s --cert %s --key %s https://%s:8443",
		cloud.WriteCA(), devices["pump"].Certificate, devices["pump"].Key, providerName), "^1 from AWS")

	r.rollBack(l.Hub, func(h *userhost.Host) {
		h.WantOutput(r.hub.previous+" up --check", "exit [^0]")
		if h == l.Hub {
			h.Sh("sheaf set reach-=" + otherServices + " && " + restorePeerFile)
		}
		h.Sh(removePassthrough)
	}, func(*userhost.Host) {
		joinAgain()
		wantMessages(port)
	})
}
