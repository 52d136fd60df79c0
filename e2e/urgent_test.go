package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/mqttclient"
	"sheaf/tools/checker/check"
)

// connects configures the time-connects role, whose clients connect and disconnect one at a time.
type connects struct {
	Broker netip.AddrPort
	From   netip.Addr
	Count  int
}

// timeConnects returns how long it took from the SYN to the CONNACK.
func timeConnects(a connects) (*check.Quantiles, error) {
	var took []time.Duration
	sayReady()
	for i := range a.Count {
		begin := time.Now()
		c, err := mqttclient.Connect(mqttclient.Options("tcp://"+a.Broker.String(), dialerFrom(a.From).DialContext, fmt.Sprintf("caller-%d", i)))
		if err != nil {
			return nil, err
		}
		took = append(took, time.Since(begin))
		c.Disconnect(0)
		time.Sleep(20 * time.Millisecond)
	}
	q := check.NewQuantiles(took)
	return &q, nil
}

// benchPingsAndConnects measures the round trips that batching must not delay.
func benchPingsAndConnects(t *testing.T) {
	l := newLab(t, 2)
	l.broker().mosquitto()
	l.tunnel(tunnelOptions{offload: true})
	measure := func() (ping time.Duration, connect check.Quantiles) {
		out := l.clients().lan.run("ping", "-q", "-c", "50", "-i", "0.02", l.broker().host4.String())
		_, figures, _ := strings.Cut(out, "mdev = ")
		var least, mean float64
		if _, err := fmt.Sscanf(figures, "%f/%f/", &least, &mean); err != nil {
			t.Fatalf("ping: %v\n%s", err, out)
		}
		l.clients().lan.help("time-connects", connects{l.brokerAddress(), l.clients().host4, 50}).wait(&connect)
		return time.Duration(mean * float64(time.Millisecond)), connect
	}
	l.plainRoutes(true)
	plainPing, plain := measure()
	l.plainRoutes(false)
	ping, connect := measure()
	observeTime(t, "ping", ping, plainPing)
	observeTime(t, "MQTT connect, p50", connect.P50, plain.P50)
}
