//go:build linux

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/engine/status"
)

// A settingsLab adds a second site to the operations lab. The hub sends its sites the
// page's settings, their routes and its address.
//
//	client -- plant-7 --+-- hub -- broker
//	             pump --+
type settingsLab struct {
	*lab.Lab
	hosts            map[string][]*userhost.Host
	hub, plant, pump *userhost.Host
}

func newSettingsLab(t *testing.T) *settingsLab {
	hosts := operationsLab(t)
	l := &settingsLab{Lab: hosts["the hub"][0].Lab, hosts: hosts, hub: hosts["the hub"][0], plant: hosts["the site"][0]}
	l.pump = l.addHost("pump", 3)
	l.pump.Peer = l.hub
	l.hub.Enrol("sheaf invite pump")
	l.pump.Enrol("sheaf join TOKEN --yes")
	l.pump.StartGateway("sheaf up")
	out := followSteps(t, hosts, operationSteps(t, "Change settings on every site"))
	if !regexp.MustCompile(`(?s)In effect: 2 sites.*profile +metered +set for all sites.*ping_wait +2s +set for this site.*ping_wait +1s +default`).MatchString(out) {
		t.Errorf("the page's commands print:\n%s", out)
	}
	l.hub.Sh("sheaf set routes=10.99.0.1,10.2.0.0/24 hub.endpoint=gw.example.net")
	l.awaitState(l.hub, "plant-7", "current")
	l.awaitState(l.hub, "pump", "current")
	return l
}

// addHost connects a host with sheaf to the WAN, at 192.0.2.n.
func (l *settingsLab) addHost(name string, n int) *userhost.Host {
	h := userhost.New(l.Lab, name)
	h.Peer = new(userhost.Host)
	h.IP("link add wan0 type veth peer name to-"+name+" netns "+l.WAN.Namespace, "link set wan0 up", fmt.Sprintf("addr add 192.0.2.%d/24 dev wan0", n))
	l.WAN.IP("link set to-" + name + " master br0 up")
	h.Sh("install " + lab.Sheaf(l.T) + " /usr/bin/sheaf")
	return h
}

// awaitState waits until "sheaf peer list" shows a state of a site's settings.
func (l *settingsLab) awaitState(hub *userhost.Host, site, state string) {
	l.T.Helper()
	// Two spaces end a cell. The column of problems appears after that of the settings if any site has one.
	row := regexp.MustCompile(`(?m)^ *` + site + ` .* ` + regexp.QuoteMeta(state) + `(  |$)`)
	lab.Eventually(l.T, lab.HangGuard, func() string {
		if row.MatchString(hub.Sh("sheaf peer list " + site)) {
			return ""
		}
		return site + " is not " + state + ":\n" + hub.Sh("sheaf peer list")
	})
}

// withPumpOffline makes a change while one site has no link, and waits until both sites have it.
// Meanwhile the hub must show that site in the given state.
func (l *settingsLab) withPumpOffline(absent string, change func()) {
	l.T.Helper()
	l.WAN.IP("link set to-pump nomaster")
	change()
	l.awaitState(l.hub, "plant-7", "current")
	l.awaitState(l.hub, "pump", absent)
	l.WAN.IP("link set to-pump master br0")
	l.awaitState(l.hub, "pump", "current")
}

func (l *settingsLab) edit(script string) {
	l.hub.Sh("sed -i '" + script + "' /etc/sheaf/sheaf.toml && sheaf reload")
}

// wantMessages checks that both sites exchange a message with a broker.
func (l *settingsLab) wantMessages(broker string) {
	l.T.Helper()
	for _, h := range []*userhost.Host{l.plant, l.pump} {
		lab.Eventually(l.T, lab.HangGuard, func() string {
			return lab.MissingUnless(slices.ContainsFunc(h.Status().Peers, func(p status.Peer) bool { return p.Up }), h.Name+" has no hub")
		})
		h.WantOutput(echoMessage+broker, "returned")
	}
}

// watch subscribes at the broker from the first site's LAN, and returns a function that checks that the
// subscriber's one connection still works.
func (l *settingsLab) watch() (check func()) {
	broker := netip.MustParseAddrPort("10.2.0.10:1883")
	c := l.plant.LAN.ConnectMQTT("watcher", netip.MustParseAddr("10.1.0.10"), broker, nil)
	c.SubscribeTo("news")
	first := c.Local
	return func() {
		l.T.Helper()
		l.hub.LAN.Sh("mosquitto_pub -h 10.2.0.10 -q 1 -t news -m still")
		c.Want("still")
		if c.Local != first {
			l.T.Error("the client had to connect again")
		}
	}
}

func TestSettingsMoveTheHub(t *testing.T) {
	l := newSettingsLab(t)
	check := l.watch()
	l.withPumpOffline("behind", func() {
		l.hub.IP("addr add 192.0.2.9/24 dev wan0")
		followSteps(t, l.hosts, operationSteps(t, "Move the hub"))
	})
	l.hub.Run("nft", "table ip moved { chain in { type filter hook input priority -1; ip daddr 192.0.2.2 drop; }; }")
	check()
	l.pump.StartGateway("sheaf up") // It has stored the address.
	l.wantMessages("10.2.0.10")
	l.pump.WantOutput("sheaf doctor", "ok +hub settings.*exit 0")
}

func TestSettingsRotateTheKey(t *testing.T) {
	l := newSettingsLab(t)
	check, old := l.watch(), l.hub.Status().Fingerprint
	rotate, retire := cutSteps(t, operationSteps(t, "Rotate the hub's key"), "sheaf rotate-key")
	l.withPumpOffline("behind", func() {
		followSteps(t, l.hosts, rotate)
		l.hub.WantOutput("sheaf rotate-key --finish", "old key was kept.*pump: .*behind.*exit 1")
	})
	followSteps(t, l.hosts, retire)
	l.hub.WantOutput("grep -c BEGIN /etc/sheaf/key", "^1\n")
	check()
	l.pump.StartGateway("sheaf up")
	l.wantMessages("10.2.0.10")
	if key := l.hub.Status().Fingerprint; key == old || l.pump.Status().Peers[0].Fingerprint != key {
		t.Error("the old key is still in use")
	}
}

// addSecondHub follows the manual, and returns the new hub's host.
func (l *settingsLab) addSecondHub() *userhost.Host {
	t := l.T
	second := l.addHost("second", 4)
	second.IP("link add lan0 type veth peer name eth1 netns "+l.hub.LAN.Namespace, "link set lan0 up", "addr add 10.4.0.1/24 dev lan0", "route add 10.2.0.0/24 via 10.4.0.10")
	l.hub.LAN.IP("link set eth1 up", "addr add 10.4.0.10/24 dev eth1")
	second.Sysctl("net.ipv4.ip_forward=1")
	second.Run("nft", "table ip lan { chain out { type nat hook postrouting priority 100; oifname lan0 masquerade; }; }")
	key := strings.TrimSpace(second.Sh("mkdir -p /etc/sheaf /var/lib/sheaf && sheaf keygen /etc/sheaf/key 2>/dev/null"))
	l.withPumpOffline("behind", func() {
		l.hub.Peer.Fingerprint = key // This stands for FINGERPRINT in the page's command.
		followSteps(t, l.hosts, pagesInstructions(t, "docs/hubs.md#Add a hub"))
		l.hub.Sh("cp -r /etc/sheaf/sheaf.toml /var/lib/sheaf/peers " + l.Dir)
		second.Sh("cd " + l.Dir + " && cp sheaf.toml /etc/sheaf && cp -r peers /var/lib/sheaf")
		second.StartGateway("sheaf up")
	})
	return second
}

func TestSettingsAddAHub(t *testing.T) {
	l := newSettingsLab(t)
	second := l.addSecondHub()
	second.WantOutput("sheaf invite depot", "invite the site there.*exit [^0]")
	l.hub.StopGateway()
	l.awaitState(second, "plant-7", "current")
	l.awaitState(second, "pump", "current")
	l.wantMessages("10.2.0.10")
}

func TestSettingsAddASubnet(t *testing.T) {
	l := newSettingsLab(t)
	check := l.watch()
	l.hub.IP("addr add 10.3.0.1/24 dev lan0")
	l.hub.LAN.IP("addr add 10.3.0.10/24 dev eth0")
	l.hub.LAN.Start(`printf 'listener 1883 10.3.0.10\nallow_anonymous true\n' >/run/m.conf; exec mosquitto -c /run/m.conf`).AwaitOutput("running")
	l.withPumpOffline("behind", func() { l.hub.Enrol("sheaf set reach+=10.3.0.0/24") })
	l.wantMessages("10.3.0.10")
	check()

	// A route that would take the first site's LAN from it reaches only the other.
	l.hub.Sh(`echo 'site.routes = ["10.2.0.0/24", "10.1.0.0/24"]' | tee -a /var/lib/sheaf/peers/*.toml && sheaf reload`)
	l.awaitState(l.hub, "plant-7", "routes)")
	l.awaitState(l.hub, "pump", "current")
	l.plant.WantOutput("ip route show 10.1.0.0/24", "^exit 0")
	l.pump.WantOutput("ip route show 10.1.0.0/24", "sheaf0")
	check()
	for _, h := range []*userhost.Host{l.hub, l.plant} {
		h.WantOutput("sheaf doctor", `warn .* declines a route: 10\.1\.0\.0/24`)
	}

	// A network that a site gains later does not take the route out of the tunnel, even after a restart.
	l.pump.IP("addr add 10.1.7.1/16 dev wan0")
	l.pump.Gateway.AwaitOutput("stays in the tunnel")
	l.pump.WantOutput("ip route get 10.1.0.9", "dev sheaf0")
	l.pump.StartGateway("sheaf up")
	l.pump.WantOutput("ip route get 10.1.0.9", "dev sheaf0")

	// When the hub removes the route, no unreachable route stays in that network.
	l.hub.Sh("sheaf set --site pump routes-=10.1.0.0/24")
	l.pump.WantOutput("ip route show 10.1.0.0/24", "^exit 0")
}

func TestSettingsSwitchSplitMode(t *testing.T) {
	l := newSettingsLab(t)
	broker := netip.MustParseAddrPort("10.2.0.10:1883")
	connect := func() *lab.MQTTClient {
		return l.plant.LAN.ConnectMQTT("device", netip.MustParseAddr("10.1.0.10"), broker, nil)
	}
	earlier, absent := connect(), l.pump.ConnectMQTT("absent", netip.MustParseAddr("10.99.0.3"), broker, nil)
	on, off := cutSteps(t, operationSteps(t, "Turn split mode on or off"), "sheaf status")
	l.withPumpOffline("behind", func() { followSteps(t, l.hosts, on) })
	earlier.WantClosed()
	l.wantMessages("10.2.0.10")
	for _, h := range []*userhost.Host{l.plant, l.pump} {
		if s := h.Status().Peers[0].Split; s == nil || !s.Active || s.Opened == 0 {
			t.Errorf("%s has %+v", h.Name, s)
		}
	}
	l.plant.WantOutput("sheaf set", "split.window +10s +the hub")

	l.hub.WantOutput("sheaf status", "1 still in packet mode")
	absent.Send("still", 1, "here")
	l.hub.WantOutput("sheaf set --site pump --reconnect", "Resetting 1 connection.*exit 0")
	absent.WantClosed()

	split := connect()
	followSteps(t, l.hosts, off)
	split.WantClosed()
	l.wantMessages("10.2.0.10")
	if s := l.plant.Status().Peers[0].Split; !s.Off || s.Connections > 0 || !l.pump.Status().Peers[0].Split.Active {
		t.Errorf("the site that was turned off has %+v, or the other has followed it", s)
	}
}

func TestSettingsMistypedEndpoint(t *testing.T) {
	l := newSettingsLab(t)
	check := l.watch()
	l.WAN.IP("link set to-pump nomaster")
	l.edit("s/gw.example.net/192.0.2.22/")
	l.awaitState(l.hub, "plant-7", "fell-back")
	l.hub.WantOutput("sheaf peer list fell-back", "1 behind, 1 fell-back.*plant-7: no hub was reached.*192.0.2.22")
	l.plant.WantOutput("sheaf status", "warning: this site: returned to the previous settings")
	l.plant.WantOutput("sheaf doctor", "(?i)warn\\w* +hub settings")
	check()
	l.withPumpOffline("behind", func() { l.edit("s/192.0.2.22/gw.example.net/") })
	l.wantMessages("10.2.0.10")
}
