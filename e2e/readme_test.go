package e2e

import (
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/internal/testbed/lab"
	"sheaf/internal/testbed/lab/userhost"
	"sheaf/internal/testbed/results"
	"sheaf/internal/testbed/sites"
)

// installedGateways makes the test parallel, and returns two connected hosts that have the program.
func installedGateways(t *testing.T) (plant, hub *userhost.Host) {
	lab.Parallel(t)
	plant, hub = userhost.NewGateways(lab.New(t, 0))
	for _, h := range []*userhost.Host{plant, hub} {
		h.Sh("install " + lab.Sheaf(t) + " /usr/bin/sheaf")
	}
	return plant, hub
}

// followReadme sets up two hosts that have the program with the README's commands.
func followReadme(plant, hub *userhost.Host) {
	t := hub.Lab.T
	steps := instructions(pageSection(lab.RepositoryFile(t, "README.md"), "Set it up"))
	steps = slices.DeleteFunc(steps, func(in instruction) bool { return in.on == "" || strings.HasPrefix(in.text, "make build") })
	followSteps(t, map[string][]*userhost.Host{"the site": {plant}, "the hub": {hub}}, steps)
}

// TestReadmeBill sets up two hosts with the README's commands. Five sensors there must then cost what its
// table says for split mode, within 10 %. The load and the link are those of TestBenchSites.
func TestReadmeBill(t *testing.T) {
	const counted, tolerance = time.Minute, 0.1
	load := sites.LoadNamed("5x10s")
	figures, err := results.Read("../docs/data/sites.csv") // Another test checks that the README quotes it.
	if err != nil {
		t.Fatal(err)
	}
	promised, _ := strconv.ParseFloat(figures.Get(load.Title, "split mode"), 64)

	plant, hub := installedGateways(t)
	l := hub.Lab
	for _, h := range []*userhost.Host{plant, hub} {
		h.DisableOffloads("wan0")
		h.Sysctl("net.ipv6.conf.wan0.disable_ipv6=1") // Its router solicitations would be counted.
	}
	l.Relay(lab.Link{Delay: sites.RTT / 2})
	hub.RestartMosquitto()
	followReadme(plant, hub)

	loopback := netip.MustParseAddrPort("127.0.0.1:1883")
	app := hub.ConnectMQTT("app", loopback.Addr(), loopback, userhost.AsUser("site"))
	app.SubscribeTo("site/#")
	var devices []*lab.MQTTClient
	var sources []sites.Source
	for i := range load.Devices {
		devices = append(devices, plant.ConnectMQTT("sensor-"+strconv.Itoa(i), netip.MustParseAddr("10.99.0.2"), netip.MustParseAddrPort("10.99.0.1:1883"),
			func(o *mqtt.ClientOptions) {
				o.SetUsername("site").SetPassword(userhost.BrokerPassword).SetKeepAlive(load.Keepalive(i))
			}))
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
	t.Logf("%.0f MB a month, and the README says %.0f", got, promised)
	if math.Abs(got-promised) > tolerance*promised {
		t.Error("that differs by more than 10 %")
	}
}
