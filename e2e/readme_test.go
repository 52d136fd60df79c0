//go:build linux

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

// installedGateways makes the test parallel, and returns two connected hosts that have the program.
func installedGateways(t *testing.T) (plant, hub *userhost.Host) {
	lab.Parallel(t)
	return installGateways(t)
}

// installGateways is installedGateways for a test that is parallel already.
func installGateways(t *testing.T) (plant, hub *userhost.Host) {
	plant, hub = userhost.NewGateways(lab.New(t, 0))
	for _, h := range []*userhost.Host{plant, hub} {
		h.Sh("install " + lab.Sheaf(t) + " /usr/bin/sheaf")
	}
	return plant, hub
}

// newBrokerSteps returns the guide's commands for a broker on the hub, including those to which that section links.
func newBrokerSteps(t *testing.T) []instruction {
	hub, test := cutSteps(t, pagesInstructions(t, newBrokerSection), "sheaf up")
	return slices.Concat(hub, pagesInstructions(t, joinSection), test)
}

// followNewBrokerPage sets up two hosts that have the program, with mosquitto on the hub.
func followNewBrokerPage(plant, hub *userhost.Host) {
	t := hub.Lab.T
	followSteps(t, map[string][]*userhost.Host{"the site": {plant}, "the hub": {hub}}, newBrokerSteps(t))
}

// readmeHosts adds the README's broker in a subnet behind the hub, and returns the hosts by their names there.
// startFleet must have created the devices' LAN. A command that names no host runs on the hub.
func readmeHosts(plant, hub *userhost.Host) map[string][]*userhost.Host {
	hub.LAN = userhost.New(hub.Lab, "broker")
	addLAN(hub.Node, hub.LAN.Node, "10.2.0.1", "10.2.0.10")
	// The commands that sheaf prints must provide the forwarding and the way back.
	hub.Sysctl("net.ipv4.ip_forward=0")
	hub.LAN.IP("route del default")
	startListeners(hub.LAN, "listener 1883\nallow_anonymous true\n")
	return map[string][]*userhost.Host{"": {hub}, "the hub": {hub}, "the site": {plant}, "a device": {plant.LAN}}
}

// startFleet creates what the README assumes: a LAN behind the site's router, and a broker with TLS on the hub.
// The broker also listens without TLS on loopback. It returns the devices' TLS configuration.
func startFleet(plant, hub *userhost.Host) *tls.Config {
	const name, files = "gw.example.net", "/etc/letsencrypt/live/gw.example.net"
	t := hub.Lab.T
	plant.LAN = userhost.New(hub.Lab, "devices")
	addLAN(plant.Node, plant.LAN.Node, "192.168.1.1", "192.168.1.10")
	ca := certtest.NewCA(t, "CA")
	// This is the lifetime at Let's Encrypt. Doctor warns of a certificate that expires soon.
	leaf := certtest.Leaf{Hosts: []string{name}, Until: time.Now().AddDate(0, 0, 90)}
	certificate, key := certtest.Write(t, hub.Lab.Dir, "broker", ca.Issue(t, leaf))
	hub.Sh(fmt.Sprintf("install -D %s %[3]s/fullchain.pem && install -m 600 %[2]s %[3]s/privkey.pem", certificate, key, files))
	startListeners(hub, "listener 1883 127.0.0.1\nallow_anonymous true\n"+
		"listener 8883\nallow_anonymous true\ncertfile "+files+"/fullchain.pem\nkeyfile "+files+"/privkey.pem\n")
	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate)
	return &tls.Config{RootCAs: roots, ServerName: name}
}

// connectFleetDevice connects a client in the LAN of startFleet to the broker's public address.
func connectFleetDevice(plant *userhost.Host, id string, secure *tls.Config, keepalive time.Duration) *lab.MQTTClient {
	from, broker := netip.MustParseAddr("192.168.1.10"), netip.MustParseAddrPort("192.0.2.2:8883")
	return plant.LAN.ConnectMQTT(id, from, broker, func(o *mqtt.ClientOptions) {
		open := o.CustomOpenConnectionFn
		o.SetKeepAlive(keepalive).SetCustomOpenConnectionFn(func(uri *url.URL, options mqtt.ClientOptions) (net.Conn, error) {
			conn, err := open(uri, options)
			if err != nil {
				return nil, err
			}
			return tls.Client(conn, secure), nil
		})
	})
}

// billedGateways is like installedGateways, with the link of TestBenchSites.
func billedGateways(t *testing.T) (plant, hub *userhost.Host) {
	plant, hub = installedGateways(t)
	for _, h := range []*userhost.Host{plant, hub} {
		h.DisableOffloads("wan0")
		h.Sysctl("net.ipv6.conf.wan0.disable_ipv6=1") // Its router solicitations would be counted.
	}
	hub.Lab.Relay(lab.Link{Delay: sites.RTT / 2})
	return plant, hub
}

var hubBroker = netip.MustParseAddrPort("127.0.0.1:1883")

// TestReadmeBill sets up two hosts with the README's commands. Five sensors with TLS must then cost what its table says.
func TestReadmeBill(t *testing.T) {
	plant, hub := billedGateways(t)
	secure := startFleet(plant, hub)
	steps := pagesInstructions(t, "README.md#Bring up a tunnel interface", "README.md#Route a pub-sub subnet", "README.md#Move an existing TLS fleet")
	followSteps(t, readmeHosts(plant, hub), withoutSystemd(t, steps))
	app := hub.ConnectMQTT("app", hubBroker.Addr(), hubBroker, nil)
	wantSensorsBill(hub.Lab, "adopt.csv", "adopted with the certificate", app, func(id string, keepalive time.Duration) *lab.MQTTClient {
		return connectFleetDevice(plant, id, secure, keepalive)
	})
}

// TestNewBrokerBill checks that the page of a new broker leads to the benchmarks' bill for split mode.
func TestNewBrokerBill(t *testing.T) {
	plant, hub := billedGateways(t)
	hub.RestartMosquitto()
	followNewBrokerPage(plant, hub)
	app := hub.ConnectMQTT("app", hubBroker.Addr(), hubBroker, userhost.AsUser("site"))
	wantSensorsBill(hub.Lab, "sites.csv", "split mode", app, func(id string, keepalive time.Duration) *lab.MQTTClient {
		return plant.ConnectMQTT(id, netip.MustParseAddr("10.99.0.2"), netip.MustParseAddrPort("10.99.0.1:1883"), func(o *mqtt.ClientOptions) {
			o.SetUsername("site").SetPassword(userhost.BrokerPassword).SetKeepAlive(keepalive)
		})
	})
}

// wantSensorsBill connects the five sensors of TestBenchSites, whose messages app must receive. Their bill must
// be within 10 % of a column in a file of docs/data.
func wantSensorsBill(l *lab.Lab, file, column string, app *lab.MQTTClient, connect func(id string, keepalive time.Duration) *lab.MQTTClient) {
	const counted, tolerance = time.Minute, 0.1
	t, load := l.T, sites.LoadNamed("5x10s")
	figures, err := results.Read("../docs/data/" + file) // Another test checks that the pages quote it.
	l.OrFatal(err)
	promised, err := strconv.ParseFloat(figures.Get(load.Title, column), 64)
	l.OrFatal(err)

	app.SubscribeTo("site/#")
	var devices []*lab.MQTTClient
	var sources []sites.Source
	for i := range load.Devices {
		devices = append(devices, connect("sensor-"+strconv.Itoa(i), load.Keepalive(i)))
		sources = append(sources, load.Readings(i))
	}
	// play publishes n messages, one from each device in turn, and waits for each.
	play := func(n int, qos byte, interval time.Duration) {
		var sent []string
		start := time.Now()
		for i := range n {
			topic, body := sources[i%len(sources)]()
			sent = append(sent, string(body))
			devices[i%len(devices)].Send(topic, qos, string(body))
			lab.SleepUntil(start.Add(time.Duration(i+1) * interval))
		}
		got := app.TakeAtLeast(n, lab.HangGuard)
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(sent))) {
			t.Fatal("other messages have arrived than were sent")
		}
	}
	interval := load.Interval / time.Duration(load.Devices)
	play(sites.Training, 0, sites.TrainingInterval)
	play(2*load.Devices, load.QoS, interval)
	before := l.SentBytes()
	play(int(counted/interval), load.QoS, interval)
	got := sites.Monthly(float64(l.SentBytes()-before), counted)
	t.Logf("%.0f MB a month, and the manual says %.0f", got, promised)
	if math.Abs(got-promised) > tolerance*promised {
		t.Error("that differs by more than 10 %")
	}
}
