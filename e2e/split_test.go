package e2e

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/engine/status"
)

var mqttVersions = []string{"mqttv31", "mqttv311", "mqttv5"}

// Paho clients work at every QoS, with MQTT 3.1 over IPv4 and 3.1.1 over IPv6. The broker sees their
// own addresses and ports, and the site answers their pings.
func TestSplit(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2).split(tunnelOptions{offload: true}, `window = "300ms"`)
	broker := l.broker().mosquittoWith(nil, "log_type notice")
	clients := []*pahoClient{
		l.device("ipv4", func(o *mqtt.ClientOptions) { o.SetProtocolVersion(3).SetKeepAlive(5 * time.Second) }),
		l.clients().lan.paho("ipv6", l.clients().host6.Next(), netip.AddrPortFrom(l.broker().host6, 1883), nil),
	}
	for i, c := range clients {
		// The broker's log has no brackets around IPv6 addresses.
		broker.awaitOutput("New client connected from "+strings.NewReplacer("[", "", "]", "").Replace(c.local.String())+" as ipv", 1)
		c.subscribe(fmt.Sprint("to/", i))
	}
	for qos := range byte(3) {
		payloads := numbered(fmt.Sprint("QoS ", qos), 15)
		for i, c := range clients {
			c.publish(fmt.Sprint("to/", 1-i), qos, payloads...)
		}
		for _, c := range clients {
			c.want(payloads...)
		}
	}
	l.site.awaitSplit("an answered ping", func(s status.Split) bool { return s.PingsAnswered > 0 && s.LocalKeepalives == 2 })
	l.hub.awaitSplit("a ping to the broker", func(s status.Split) bool { return s.PingsSent > 0 })
	for _, c := range clients {
		c.publish("last", 1, "still connected")
		c.Disconnect(uint(hangGuard.Milliseconds()))
	}
	l.wantOpened(2)
	l.wantReleased()
}

// mosquitto's tools work in every MQTT version and at every QoS.
func TestSplitMosquittoClients(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2).split(tunnelOptions{outside6: true}, `window = "300ms"`)
	l.broker().mosquitto()
	hosts := []netip.Addr{l.broker().host4, l.broker().host6}
	for i, version := range mqttVersions {
		for qos := range 3 {
			l.clients().lan.mosquittoRoundTrip("-h", hosts[(i+qos)%2].String(), "-V", version, "-q", fmt.Sprint(qos))
		}
	}
	l.wantOpened(2 * 3 * len(mqttVersions))
	l.wantReleased()
}

// Idle clients stay connected although no ping crosses the link. A client's will fires when it is
// killed or frozen, and not when it disconnects.
func TestSplitKeepalivesAndWills(t *testing.T) {
	concurrently(t)
	for _, version := range mqttVersions {
		t.Run(version, func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2).split(tunnelOptions{offload: true}, `window = "10m"`+"\nheartbeat = '10m'")
			l.broker().mosquitto()
			wills := l.observer("will")
			start := func(name string) *process { // Each client disconnects after one message.
				return l.clients().lan.mosquittoSub("-h", l.broker().host4.String(), "-V", version, "-k", "5", "-t", name, "-q", "1", "-C", "1",
					"--will-topic", "will", "--will-payload", name)
			}
			leaving, killed, frozen := start("leaving"), start("killed"), start("frozen")
			frozen.awaitOutput("received PINGRESP", 1)
			before := l.site.mustStatus().Peers[0].Sent.Frames
			frozen.awaitOutput("received PINGRESP", 3) // The broker would have given up by now without the hub's pings.
			if frames := l.site.mustStatus().Peers[0].Sent.Frames - before; frames > 1 {
				t.Errorf("the site sent %d frames while its clients only pinged", frames)
			}
			l.site.awaitSplit("answered pings", func(s status.Split) bool { return s.PingsAnswered >= 9 })
			l.hub.awaitSplit("pings to the broker", func(s status.Split) bool { return s.PingsSent >= 6 })

			wills.publish("leaving", 1, "leave")
			leaving.awaitOutput("sending DISCONNECT", 1)
			killed.end(syscall.SIGKILL)
			wills.want("killed")
			l.orFatal(frozen.cmd.Process.Signal(syscall.SIGSTOP))
			wills.want("frozen")
			l.site.awaitSplit("one expired connection", func(s status.Split) bool { return s.Expired == 1 })
			l.wantOpened(3) // No client had to reconnect.
			l.wantReleased()
			wills.want()
		})
	}
}

// When the link fails, the gateways stop handling keepalives locally, so client and broker both notice.
func TestSplitLinkFails(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2).split(tunnelOptions{offload: true}, `heartbeat = "6s"`)
	l.broker().mosquitto()
	wills := l.observer("will")
	c := l.device("device", func(o *mqtt.ClientOptions) {
		o.SetKeepAlive(5*time.Second).SetPingTimeout(5*time.Second).SetWill("will", "gone", 1, false)
	})
	l.site.awaitSplit("answered pings", func(s status.Split) bool { return s.PingsAnswered >= 2 })
	wills.want()
	l.clients().gw.run("nft", "add table inet cut; add chain inet cut in { type filter hook input priority 0; policy drop; };"+
		"add chain inet cut out { type filter hook output priority 0; policy drop; }")
	wills.want("gone")
	c.wantClosed()
	l.clients().gw.run("nft", "delete table inet cut")
	l.waitUp(l.site, l.hub)
	l.device("device", nil).publish("will", 1, "back")
	wills.want("back")
	l.wantOpened(2)
}

// nats.go works with core NATS and with JetStream.
func TestSplitNATS(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2).split(tunnelOptions{offload: true}, `window = "300ms"`)
	l.broker().nats()
	l.wantFanOuts(fanout{protocol: "nats", topic: "plant.state"}, fanout{protocol: "nats", topic: "plant.orders", qos: 1})
}

// AMQP and STOMP clients work with RabbitMQ, with and without acknowledgements.
func TestSplitRabbitMQ(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2).split(tunnelOptions{offload: true}, `window = "300ms"`)
	l.broker().rabbitmq()
	l.wantFanOuts(fanout{protocol: "amqp", topic: "plant.state"}, fanout{protocol: "amqp", topic: "plant.orders", qos: 1},
		fanout{protocol: "stomp", topic: "plant.alarms", qos: 1})
}

// wantFanOuts runs small fan-outs whose publisher and subscribers are all at the site. Every message
// must arrive once and in order, over split connections.
func (l *splitLab) wantFanOuts(fanouts ...fanout) {
	l.t.Helper()
	const subscribers = 3
	opened := int(l.site.splitStatus().Opened)
	for _, f := range fanouts {
		f.far, f.subscribers, f.rate, f.length = true, subscribers, 10, 2*time.Second
		l.try(trial{fanout: f}, "split")
		opened += subscribers + 1
		l.wantOpened(opened)
	}
	l.wantReleased()
}

// holdBothWays connects a device and an observer, which each publish QoS 0 messages to the other.
// It returns when the gateways have taken those messages. The window must be long.
func (l *splitLab) holdBothWays(payloads []string) (device, observer *pahoClient) {
	l.t.Helper()
	l.broker().mosquitto()
	observer = l.observer("up")
	device = l.device("device", func(o *mqtt.ClientOptions) { o.SetWill("up", "will", 0, false) })
	device.subscribe("down")
	device.publish("up", 1, "confirmed")
	observer.want("confirmed")
	time.Sleep(3 * time.Second) // Let the last acknowledgements pass, because they would flush the messages.
	device.publish("up", 0, payloads...)
	observer.publish("down", 0, payloads...)
	time.Sleep(2 * time.Second) // Without the window they would arrive meanwhile.
	device.want()
	observer.want()
	l.wantOpened(1)
	return device, observer
}

// longWindow holds QoS 0 messages for longer than any test runs.
const longWindow = "window = '15m'\nheartbeat = '15m'\nurgent = 'alarm/#'"

// An urgent message is sent at once, and flushes the messages that were queued before it.
func TestSplitUrgent(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2).split(tunnelOptions{offload: true}, longWindow)
	waiting := numbered("waiting", 5)
	device, observer := l.holdBothWays(waiting)
	observer.subscribe("alarm/#")
	device.publish("alarm/fire", 0, "fire")
	observer.want(append(waiting, "fire")...)
}

// After a crash, hosts that only receive get a TCP reset, even through a stateful firewall or NAT.
func TestSplitResetPassesFirewall(t *testing.T) {
	concurrently(t)
	const firewall = "table inet f { chain c { type filter hook forward priority 0; ct state invalid drop; }; }"
	for _, name := range []string{"site firewall", "hub firewall", "site NAT"} {
		t.Run(name, func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2).split(tunnelOptions{offload: true}, longWindow)
			g, rules := l.site, firewall
			switch name {
			case "hub firewall":
				g = l.hub
			case "site NAT":
				rules = "table ip n { chain c { type nat hook postrouting priority 100; tcp dport 1883 snat to " + l.clients().host(6).String() + "; }; }"
			}
			g.site.gw.run("nft", rules)
			l.broker().mosquitto()
			observer := l.observer("up")
			device := l.device("device", func(o *mqtt.ClientOptions) {
				o.SetWill("up", "will", 0, false).SetKeepAlive(time.Hour)
				open := o.CustomOpenConnectionFn
				o.SetCustomOpenConnectionFn(func(uri *url.URL, o mqtt.ClientOptions) (net.Conn, error) {
					conn, err := open(uri, o)
					if err != nil {
						return nil, err
					}
					return conn, conn.(*net.TCPConn).SetKeepAlive(false) // A TCP keepalive would provoke a reset too.
				})
			})
			device.subscribe("down")
			l.wantOpened(1)
			g.kill()
			g.start()
			device.wantClosed()
			observer.want("will")
		})
	}
}

// A gateway that stops cleanly first delivers the QoS 0 messages that wait in both directions.
// One that crashes may lose them, but the hosts learn of it. Either way clients can then reconnect.
func TestSplitGatewayEnds(t *testing.T) {
	concurrently(t)
	for _, name := range []string{"site stops", "hub stops", "site crashes", "hub crashes"} {
		t.Run(name, func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2).split(tunnelOptions{offload: true}, longWindow)
			g := l.hub
			if strings.HasPrefix(name, "site") {
				g = l.site
			}
			waiting := numbered("waiting", 5)
			device, observer := l.holdBothWays(waiting)
			if strings.HasSuffix(name, "stops") {
				g.terminate()
				device.want(waiting...)
				observer.want(append(slices.Clone(waiting), "will")...)
				device.wantClosed()
				g.start()
			} else {
				g.kill()
				g.start()
				// A host whose own gateway crashed gets its reset when it next sends, as after a router's restart.
				device.Publish("unheard", 1, false, "")
				observer.publish("down", 0, "probe")
				device.wantClosed()
				observer.want("will")
			}
			l.waitUp(l.site, l.hub)
			l.awaitActive()
			l.wantReleased()
			l.device("device", nil).publish("up", 1, "back")
			observer.want("back")
			l.awaitBoth("one connection", func(s status.Split) bool { return s.Connections == 1 })
		})
	}
}
