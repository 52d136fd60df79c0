//go:build linux

package userhost

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/base/usertext"
	"sheaf/internal/testbed/mqttclient"
)

// AsUser makes a client log in with the password of the recipes.
func AsUser(name string) func(*mqtt.ClientOptions) {
	return func(o *mqtt.ClientOptions) { o.SetUsername(name).SetPassword(BrokerPassword) }
}

// A BrokerAccess says how the clients on a host reach a broker. Without a user, they are anonymous.
type BrokerAccess struct {
	Host               *Host
	From, Broker, User string
}

// Connect connects a client. The function adjust may be nil.
func (a BrokerAccess) Connect(id string, adjust func(*mqtt.ClientOptions)) *lab.MQTTClient {
	a.Host.Lab.T.Helper()
	return a.Host.ConnectMQTT(id, netip.MustParseAddr(a.From),
		netip.MustParseAddrPort(a.Broker), func(o *mqtt.ClientOptions) {
			AsUser(a.User)(o)
			if adjust != nil {
				adjust(o)
			}
		})
}

// connectWithWill connects a client that has a will, and also returns its connection.
func (a BrokerAccess) connectWithWill(topic string) (sender *lab.MQTTClient, conn net.Conn) {
	sender = a.Connect("sender", func(o *mqtt.ClientOptions) {
		o.SetWill(topic, "will", 1, false)
		open := o.CustomOpenConnectionFn
		o.SetCustomOpenConnectionFn(func(uri *url.URL, o mqtt.ClientOptions) (_ net.Conn, err error) {
			conn, err = open(uri, o)
			return conn, err
		})
	})
	return sender, conn
}

// CauseWill makes the broker publish a will, and returns when it has.
func (a BrokerAccess) CauseWill(topic string) {
	witness := a.Connect("witness", nil)
	defer witness.Disconnect(1000)
	witness.SubscribeTo(topic)
	_, conn := a.connectWithWill(topic)
	conn.Close()
	witness.Want("will")
}

// SendEveryKind publishes at each QoS and a retained message, and then causes a will.
// It returns when the broker has published all of them.
func (a BrokerAccess) SendEveryKind(topic string) {
	witness := a.Connect("witness", nil)
	defer witness.Disconnect(1000)
	witness.SubscribeTo(topic)
	sender, conn := a.connectWithWill(topic)
	for qos := range byte(3) {
		sender.Send(topic, qos, fmt.Sprint("QoS ", qos))
	}
	a.Host.Lab.OrFatal(mqttclient.Wait(sender.Publish(topic, 1, true, "retained"), lab.HangGuard))
	conn.Close()
	witness.Want("QoS 0", "QoS 1", "QoS 2", "retained", "will")
}

// An OfflineSession is the persistent session of a subscriber that has disconnected.
type OfflineSession struct {
	BrokerAccess
	Topic string
}

// LeaveSession subscribes with a persistent session, and disconnects.
func (a BrokerAccess) LeaveSession(topic string) OfflineSession {
	c := a.Connect(topic, func(o *mqtt.ClientOptions) { o.SetCleanSession(false) })
	c.SubscribeTo(topic)
	c.Disconnect(1000)
	return OfflineSession{a, topic}
}

// Resume reconnects without subscribing, and returns the client that records the queued messages.
func (s OfflineSession) Resume() *lab.MQTTClient {
	c := &lab.MQTTClient{T: s.Host.Lab.T}
	c.Client = s.Connect(s.Topic, func(o *mqtt.ClientOptions) {
		o.SetCleanSession(false).SetDefaultPublishHandler(c.Record)
	})
	return c
}

// QueuedKinds lists what a stock mosquitto keeps of SendEveryKind for an offline subscriber.
var QueuedKinds = []string{"QoS 1", "QoS 2", "retained", "will"}

// WantBridged checks that the subscriber gets QueuedKinds across a bridge. The retained message must
// arrive in its place. It can also arrive earlier and later, because a bridge repeats it whenever it connects.
func (s OfflineSession) WantBridged() {
	t := s.Host.Lab.T
	c := s.Resume()
	var got []string
	lab.Eventually(t, lab.HangGuard, func() string {
		for _, payload := range c.Take() {
			if payload != "retained" || len(got) == slices.Index(QueuedKinds, payload) {
				got = append(got, payload)
			}
		}
		return lab.MissingUnless(slices.Equal(got, QueuedKinds), fmt.Sprintf("%s: got %q", s.Topic, got))
	})
	s.WantRetained()
}

// WantRetained checks that a new subscriber gets the retained message of SendEveryKind.
func (s OfflineSession) WantRetained() {
	login := ""
	if s.User != "" {
		login = s.User + ":" + BrokerPassword + "@"
	}
	s.Host.WantOutput("mosquitto_sub -C 1 -W 60 -F '%r %p' -L mqtt://"+login+s.Broker+"/"+s.Topic, "^1 retained\n")
}

// BrokerPassword is the password in the manual's recipes.
const BrokerPassword = "PASSWORD"

// StopMosquitto stops the broker that RestartMosquitto has started, if that runs.
func (h *Host) StopMosquitto() {
	if h.broker != nil {
		h.Finish(h.broker, true)
		h.broker = nil
	}
}

// RestartMosquitto runs mosquitto with the host's own configuration, as Debian's service does.
func (h *Host) RestartMosquitto() {
	h.StopMosquitto()
	h.broker = h.Start(
		"install -d -o mosquitto /run/mosquitto /var/log/mosquitto /var/lib/mosquitto && exec mosquitto -c /etc/mosquitto/mosquitto.conf")
	lab.Eventually(h.Lab.T, lab.HangGuard, func() string {
		out, err := h.Try("mosquitto_pub", "-t", "hello", "-m", "local")
		answers := err == nil || strings.Contains(out, "not authorised")
		return lab.MissingUnless(answers, out+h.broker.Log.String())
	})
}

// AtTerminal returns a line that runs a command at a terminal, and types the answers. The command
// may start mosquitto's service, which then ends with the test.
func (h *Host) AtTerminal(command string, answers ...string) string {
	h.UseMosquittoService()
	return fmt.Sprintf("printf '%%s\\n' '%s' | script -qec %s /dev/null | tr -d '\\r'",
		strings.Join(answers, "' '"), usertext.ShellQuote(command))
}

// StopMosquittoService stops the service, and waits until mosquitto has saved its database and exited. Debian's init
// script only sends the signal.
func (h *Host) StopMosquittoService() {
	h.Lab.T.Helper()
	pid := strings.TrimSpace(h.Sh("cat /run/mosquitto/mosquitto.pid 2>/dev/null || true"))
	h.Sh("service mosquitto stop")
	if pid != "" {
		// A process that has exited has no command line, even before it is reaped.
		h.AwaitOutput("cat /proc/"+pid+"/cmdline 2>/dev/null", "^$")
	}
}

// UseMosquittoService prepares the host for Debian's init script, and stops that service when the test ends.
func (h *Host) UseMosquittoService() {
	h.Sh("install -d -o mosquitto /run/mosquitto /var/log/mosquitto /var/lib/mosquitto")
	// The script writes the PID file as root, and mosquitto exits if it cannot write that file too.
	h.Sh("sed -i /^pid_file/d /etc/mosquitto/mosquitto.conf")
	h.Lab.T.Cleanup(func() { _ = h.shell("service mosquitto stop").Run() })
}

// ExampleBridge returns the example's bridge, for the broker and the commands of TestBenchSites. It uses MQTT 5, as an
// installed one does.
func ExampleBridge(t *testing.T, broker netip.AddrPort) string {
	_, bridge, _ := strings.Cut(lab.RepositoryFile(t, "examples/store-and-forward.conf"), "\nconnection ")
	return "connection " +
		strings.NewReplacer("10.2.0.10:1883", broker.String(), "cmd/plant-7/#", "cmd/#").Replace(bridge) +
		"bridge_protocol_version mqttv50\n"
}
