package e2e

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/internal/testbed/mqttclient"
)

// A mosquittoRelease is the directory below which a release is installed. It is empty for Debian's.
type mosquittoRelease string

// forEachMosquitto runs a test with Debian's mosquitto and with a newer one. That is the one which
// make lab has installed, unless E2E_MOSQUITTO names another directory with sbin/mosquitto.
func forEachMosquitto(t *testing.T, test func(*testing.T, mosquittoRelease)) {
	concurrently(t)
	t.Run("debian", func(t *testing.T) { test(t, "") })
	t.Run("newer", func(t *testing.T) {
		dir, err := filepath.Abs(cmp.Or(os.Getenv("E2E_MOSQUITTO"), "../bin/mosquitto"))
		if err == nil {
			_, err = os.Stat(dir + "/sbin/mosquitto")
		}
		if err != nil {
			t.Skipf("needs micromamba and make newer-mosquitto, or E2E_MOSQUITTO: %v", err)
		}
		test(t, mosquittoRelease(dir))
	})
}

// install replaces the host's broker. The host cannot see the repository's bin, so it gets a copy.
func (r mosquittoRelease) install(h *freshHost) {
	if r == "" {
		return
	}
	dir := filepath.Join(h.lab.dir, h.name+"-mosquitto")
	h.lab.command("cp", "-a", string(r)+"/.", dir)
	h.sh(fmt.Sprintf("ln -sf %[1]s/sbin/mosquitto /usr/sbin && ln -sf %[1]s/bin/mosquitto_passwd /usr/bin", dir))
}

// asUser makes a client log in with the password of the recipes.
func asUser(name string) func(*mqtt.ClientOptions) {
	return func(o *mqtt.ClientOptions) { o.SetUsername(name).SetPassword(brokerPassword) }
}

// A brokerAccess says how the clients on a host reach a broker. Without a user, they are anonymous.
type brokerAccess struct {
	host               *freshHost
	from, broker, user string
}

// connect connects a client. The function adjust may be nil.
func (a brokerAccess) connect(id string, adjust func(*mqtt.ClientOptions)) *pahoClient {
	a.host.lab.t.Helper()
	return a.host.paho(id, netip.MustParseAddr(a.from), netip.MustParseAddrPort(a.broker), func(o *mqtt.ClientOptions) {
		asUser(a.user)(o)
		if adjust != nil {
			adjust(o)
		}
	})
}

// sendEveryKind publishes at each QoS and a retained message, and then causes a will.
// It returns when the broker has published all of them.
func (a brokerAccess) sendEveryKind(topic string) {
	witness := a.connect("witness", nil)
	defer witness.Disconnect(1000)
	witness.subscribe(topic)
	var conn net.Conn
	sender := a.connect("sender", func(o *mqtt.ClientOptions) {
		o.SetWill(topic, "will", 1, false)
		open := o.CustomOpenConnectionFn
		o.SetCustomOpenConnectionFn(func(uri *url.URL, o mqtt.ClientOptions) (_ net.Conn, err error) {
			conn, err = open(uri, o)
			return conn, err
		})
	})
	for qos := range byte(3) {
		sender.publish(topic, qos, fmt.Sprint("QoS ", qos))
	}
	a.host.lab.orFatal(mqttclient.Wait(sender.Publish(topic, 1, true, "retained"), hangGuard))
	conn.Close()
	witness.want("QoS 0", "QoS 1", "QoS 2", "retained", "will")
}

// An offlineSession is the persistent session of a subscriber that has disconnected.
type offlineSession struct {
	brokerAccess
	topic string
}

func (a brokerAccess) leaveSession(topic string) offlineSession {
	c := a.connect(topic, func(o *mqtt.ClientOptions) { o.SetCleanSession(false) })
	c.subscribe(topic)
	c.Disconnect(1000)
	return offlineSession{a, topic}
}

// resume reconnects without subscribing, and returns the client that records the queued messages.
func (s offlineSession) resume() *pahoClient {
	c := &pahoClient{t: s.host.lab.t}
	c.Client = s.connect(s.topic, func(o *mqtt.ClientOptions) {
		o.SetCleanSession(false).SetDefaultPublishHandler(c.record)
	})
	return c
}

// queuedKinds lists what a stock mosquitto keeps of sendEveryKind for an offline subscriber.
var queuedKinds = []string{"QoS 1", "QoS 2", "retained", "will"}

// wantBridged checks that the subscriber gets queuedKinds across a bridge. The retained message can
// follow again, because a bridge repeats it whenever it connects.
func (s offlineSession) wantBridged() {
	t, c := s.host.lab.t, s.resume()
	var got []string
	eventually(t, hangGuard, func() string {
		for _, payload := range c.take() {
			if payload != "retained" || !slices.Contains(got, payload) {
				got = append(got, payload)
			}
		}
		return missingUnless(slices.Equal(got, queuedKinds), fmt.Sprintf("%s: got %q", s.topic, got))
	})
	s.wantRetained()
}

// wantRetained checks that a new subscriber gets the retained message of sendEveryKind.
func (s offlineSession) wantRetained() {
	login := ""
	if s.user != "" {
		login = s.user + ":" + brokerPassword + "@"
	}
	s.host.wantOutput("mosquitto_sub -C 1 -W 60 -F '%r %p' -L mqtt://"+login+s.broker+"/"+s.topic, "^1 retained\n")
}

// wantOfflineDelivery checks that a subscriber gets the messages that were published in its absence.
func wantOfflineDelivery(hub *freshHost, topic string, publisher, subscriber brokerAccess) {
	hub.lab.t.Helper()
	session := subscriber.leaveSession(topic)
	eventually(hub.lab.t, hangGuard, func() string {
		log := hub.sh("cat /var/log/mosquitto/mosquitto.log")
		return missingUnless(regexp.MustCompile("Client "+topic+" .*disconnected").MatchString(log), log)
	})
	publisher.sendEveryKind(topic)
	session.resume().want(queuedKinds...)
	session.wantRetained()
}

// repairMosquitto runs the command with which doctor repairs an outdated recipe.
func (h *freshHost) repairMosquitto() {
	h.lab.t.Helper()
	out := h.sh("sheaf doctor || true")
	fix := regexp.MustCompile(`warn +mosquitto .*\n.*run: (.*) && sudo service mosquitto restart`).FindStringSubmatch(out)
	if fix == nil {
		h.lab.t.Fatalf("doctor has no repair:\n%s", out)
	}
	if !strings.Contains(repositoryFile(h.lab.t, "docs/upgrading.md"), fix[1]) {
		h.lab.t.Errorf("docs/upgrading.md lacks %s", fix[1])
	}
	h.sh(fix[1])
	h.restartMosquitto()
	h.wantOutput("sheaf doctor", "ok +mosquitto")
}

// TestBrokerRecipe checks that the README's set-up serves offline clients exactly as the stock broker
// does, and so does the recipe of release 0.3.0 after doctor's repair.
func TestBrokerRecipe(t *testing.T) { forEachMosquitto(t, testBrokerRecipe) }

func testBrokerRecipe(t *testing.T, release mosquittoRelease) {
	sideBySide(t)
	l := newLab(t, 0)
	plant, hub := l.freshGateways()
	for _, h := range []*freshHost{plant, hub} {
		h.plain("wan0")
		h.sh("install " + sheaf(t) + " /usr/bin/sheaf")
		release.install(h)
	}
	t.Cleanup(l.relay(cellularLink))
	hub.restartMosquitto()
	local := brokerAccess{hub, "127.0.0.1", "127.0.0.1:1883", ""}
	wantOfflineDelivery(hub, "control", local, local)

	followReadme(plant, hub)
	local.user = "site"
	device := brokerAccess{plant, "10.99.0.2", "10.99.0.1:1883", "site"}
	check := func(recipe string) {
		wantOfflineDelivery(hub, recipe+"/commands", local, device)
		wantOfflineDelivery(hub, recipe+"/readings", device, local)
		plant.wantOutput(echoMessage+"10.99.0.1", "(?i)not authori[sz]ed")
		plant.wantOutput(echoMessage+"192.0.2.2 -u site -P "+brokerPassword, "Connection refused")
	}
	check("current")

	const released = "tools/sheaf/internal/hostsetup/testdata/"
	hub.sysctl("net.ipv6.ip_nonlocal_bind=1")
	hub.sh("cp " + released + "listeners-0.3.0.conf /etc/mosquitto/conf.d/sheaf.conf")
	hub.repairMosquitto()
	check("repaired")

	plant.sh("touch /etc/mosquitto/devices.passwd && cp " + released + "bridge-0.3.0.conf /etc/mosquitto/conf.d/store-and-forward.conf")
	plant.repairMosquitto()
}
