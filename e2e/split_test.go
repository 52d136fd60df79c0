//go:build linux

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

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
)

var mqttVersions = []string{"mqttv31", "mqttv311", "mqttv5"}

// Paho clients work at every QoS, with MQTT 3.1 over IPv4 and 3.1.1 over IPv6. The broker sees their
// own addresses and ports, and the site answers their pings.
func TestSplit(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, `window = "300ms"`)
	broker := l.Broker().StartMosquittoWith(nil, "log_type notice")
	clients := []*lab.MQTTClient{
		l.Device("ipv4", func(o *mqtt.ClientOptions) { o.SetProtocolVersion(3).SetKeepAlive(5 * time.Second) }),
		l.Clients().LAN.ConnectMQTT("ipv6", l.Clients().Host6.Next(), netip.AddrPortFrom(l.Broker().Host6, 1883), nil),
	}
	for i, c := range clients {
		// The broker's log has no brackets around IPv6 addresses.
		broker.AwaitOutput("New client connected from " + strings.NewReplacer("[", "", "]", "").Replace(c.Local.String()) + " as ipv")
		c.SubscribeTo(fmt.Sprint("to/", i))
	}
	for qos := range byte(3) {
		payloads := lab.Numbered(fmt.Sprint("QoS ", qos), 15)
		for i, c := range clients {
			c.Send(fmt.Sprint("to/", 1-i), qos, payloads...)
		}
		for _, c := range clients {
			c.Want(payloads...)
		}
	}
	l.Site.AwaitSplit("an answered ping", func(s status.Split) bool { return s.PingsAnswered > 0 && s.LocalKeepalives == 2 })
	l.Hub.AwaitSplit("a ping to the broker", func(s status.Split) bool { return s.PingsSent > 0 })
	for _, c := range clients {
		c.Send("last", 1, "still connected")
		c.Disconnect(uint(lab.HangGuard.Milliseconds()))
	}
	l.WantOpened(2)
	l.WantReleased()
}

// mosquitto's tools work in every MQTT version and at every QoS.
func TestSplitMosquittoClients(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2).Split(lab.TunnelOptions{OverIPv6: true}, `window = "300ms"`)
	l.Broker().StartMosquitto()
	hosts := []netip.Addr{l.Broker().Host4, l.Broker().Host6}
	for i, version := range mqttVersions {
		for qos := range 3 {
			l.Clients().LAN.MosquittoRoundTrip("-h", hosts[(i+qos)%2].String(), "-V", version, "-q", fmt.Sprint(qos))
		}
	}
	l.WantOpened(2 * 3 * len(mqttVersions))
	l.WantReleased()
}

// Idle clients stay connected although no ping crosses the link. A client's will fires when it is
// killed or frozen, and not when it disconnects.
func TestSplitKeepalivesAndWills(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, version := range mqttVersions {
		t.Run(version, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, `window = "10m"`+"\nheartbeat = '10m'")
			l.Broker().StartMosquitto()
			wills := l.Observer("will")
			start := func(name string) *lab.Process { // Each client disconnects after one message.
				return l.Clients().LAN.MosquittoSub("-h", l.Broker().Host4.String(), "-V", version, "-k", "5", "-t", name, "-q", "1", "-C", "1",
					"--will-topic", "will", "--will-payload", name)
			}
			leaving, killed, frozen := start("leaving"), start("killed"), start("frozen")
			frozen.AwaitOutput("received PINGRESP")
			before := l.Site.MustStatus().Peers[0].Sent.Frames
			frozen.AwaitOutputCount("received PINGRESP", 3, lab.HangGuard) // The broker would have given up by now without the hub's pings.
			if frames := l.Site.MustStatus().Peers[0].Sent.Frames - before; frames > 1 {
				t.Errorf("the site sent %d frames while its clients only pinged", frames)
			}
			l.Site.AwaitSplit("answered pings", func(s status.Split) bool { return s.PingsAnswered >= 9 })
			l.Hub.AwaitSplit("pings to the broker", func(s status.Split) bool { return s.PingsSent >= 6 })

			wills.Send("leaving", 1, "leave")
			leaving.AwaitOutput("sending DISCONNECT")
			killed.Stop(syscall.SIGKILL)
			wills.Want("killed")
			l.OrFatal(frozen.Cmd.Process.Signal(syscall.SIGSTOP))
			wills.Want("frozen")
			l.Site.AwaitSplit("one expired connection", func(s status.Split) bool { return s.Expired == 1 })
			l.WantOpened(3) // No client had to reconnect.
			l.WantReleased()
			wills.Want()
		})
	}
}

// When the link fails, the gateways stop handling keepalives locally, so client and broker both notice.
func TestSplitLinkFails(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, `heartbeat = "6s"`)
	l.Broker().StartMosquitto()
	wills := l.Observer("will")
	c := l.Device("device", func(o *mqtt.ClientOptions) {
		o.SetKeepAlive(5*time.Second).SetPingTimeout(5*time.Second).SetWill("will", "gone", 1, false)
	})
	l.Site.AwaitSplit("answered pings", func(s status.Split) bool { return s.PingsAnswered >= 2 })
	wills.Want()
	l.Clients().Router.Run("nft", "add table inet cut; add chain inet cut in { type filter hook input priority 0; policy drop; };"+
		"add chain inet cut out { type filter hook output priority 0; policy drop; }")
	wills.Want("gone")
	c.WantClosed()
	l.Clients().Router.Run("nft", "delete table inet cut")
	l.WaitUp(l.Site, l.Hub)
	l.Device("device", nil).Send("will", 1, "back")
	wills.Want("back")
	l.WantOpened(2)
}

// nats.go works with core NATS and with JetStream.
func TestSplitNATS(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, `window = "300ms"`)
	l.Broker().StartNATS()
	l.WantFanOuts(lab.FanOut{Protocol: "nats", Topic: "plant.state"}, lab.FanOut{Protocol: "nats", Topic: "plant.orders", QoS: 1})
}

// AMQP and STOMP clients work with RabbitMQ, with and without acknowledgements.
func TestSplitRabbitMQ(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, `window = "300ms"`)
	l.Broker().StartRabbitMQ()
	l.WantFanOuts(lab.FanOut{Protocol: "amqp", Topic: "plant.state"}, lab.FanOut{Protocol: "amqp", Topic: "plant.orders", QoS: 1},
		lab.FanOut{Protocol: "stomp", Topic: "plant.alarms", QoS: 1})
}

// holdBothWays connects a device and an observer, which each publish QoS 0 messages to the other.
// It returns when the gateways have taken those messages. The window must be long.
func holdBothWays(l *lab.SplitLab, payloads []string) (device, observer *lab.MQTTClient) {
	l.T.Helper()
	l.Broker().StartMosquitto()
	observer = l.Observer("up")
	device = l.Device("device", func(o *mqtt.ClientOptions) { o.SetWill("up", "will", 0, false) })
	device.SubscribeTo("down")
	device.Send("up", 1, "confirmed")
	observer.Want("confirmed")
	time.Sleep(3 * time.Second) // Let the last acknowledgements pass, because they would flush the messages.
	device.Send("up", 0, payloads...)
	observer.Send("down", 0, payloads...)
	time.Sleep(2 * time.Second) // Without the window they would arrive meanwhile.
	device.Want()
	observer.Want()
	l.WantOpened(1)
	return device, observer
}

// longWindow holds QoS 0 messages for longer than any test runs.
const longWindow = "window = '15m'\nheartbeat = '15m'\nurgent = 'alarm/#'"

// An urgent message is sent at once, and flushes the messages that were queued before it.
func TestSplitUrgent(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, longWindow)
	waiting := lab.Numbered("waiting", 5)
	device, observer := holdBothWays(l, waiting)
	observer.SubscribeTo("alarm/#")
	device.Send("alarm/fire", 0, "fire")
	observer.Want(append(waiting, "fire")...)
}

// After a crash, hosts that only receive get a TCP reset, even through a stateful firewall or NAT.
func TestSplitResetPassesFirewall(t *testing.T) {
	lab.ParallelUnlimited(t)
	const firewall = "table inet f { chain c { type filter hook forward priority 0; ct state invalid drop; }; }"
	for _, name := range []string{"site firewall", "hub firewall", "site NAT"} {
		t.Run(name, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, longWindow)
			g, rules := l.Site, firewall
			switch name {
			case "hub firewall":
				g = l.Hub
			case "site NAT":
				rules = "table ip n { chain c { type nat hook postrouting priority 100; tcp dport 1883 snat to " + l.Clients().Host(6).String() + "; }; }"
			}
			g.Site.Router.Run("nft", rules)
			l.Broker().StartMosquitto()
			observer := l.Observer("up")
			device := l.Device("device", func(o *mqtt.ClientOptions) {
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
			device.SubscribeTo("down")
			l.WantOpened(1)
			g.Kill()
			g.Start()
			device.WantClosed()
			observer.Want("will")
		})
	}
}

// A gateway that stops cleanly first delivers the QoS 0 messages that wait in both directions.
// One that crashes may lose them, but the hosts learn of it. Either way clients can then reconnect.
func TestSplitGatewayEnds(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, name := range []string{"site stops", "hub stops", "site crashes", "hub crashes"} {
		t.Run(name, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2).Split(lab.TunnelOptions{Offload: true}, longWindow)
			g := l.Hub
			if strings.HasPrefix(name, "site") {
				g = l.Site
			}
			waiting := lab.Numbered("waiting", 5)
			device, observer := holdBothWays(l, waiting)
			if strings.HasSuffix(name, "stops") {
				g.Terminate()
				device.Want(waiting...)
				observer.Want(append(slices.Clone(waiting), "will")...)
				device.WantClosed()
				g.Start()
			} else {
				g.Kill()
				g.Start()
				// A host whose own gateway crashed gets its reset when it next sends, as after a router's restart.
				device.Publish("unheard", 1, false, "")
				observer.Send("down", 0, "probe")
				device.WantClosed()
				observer.Want("will")
			}
			l.WaitUp(l.Site, l.Hub)
			l.AwaitActive()
			l.WantReleased()
			l.Device("device", nil).Send("up", 1, "back")
			observer.Want("back")
			l.AwaitBoth("one connection", func(s status.Split) bool { return s.Connections == 1 })
		})
	}
}
