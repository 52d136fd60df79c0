//go:build linux

package bench

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
	"sheaf/internal/testbed/mqttclient"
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
	lab.SignalReady()
	for i := range a.Count {
		begin := time.Now()
		c, err := mqttclient.Connect(mqttclient.Options("tcp://"+a.Broker.String(), lab.DialerFrom(a.From).DialContext, fmt.Sprintf("caller-%d", i)))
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
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	l.Tunnel(lab.TunnelOptions{Offload: true})
	measure := func() (ping time.Duration, connect check.Quantiles) {
		out := l.Clients().LAN.Run("ping", "-q", "-c", "50", "-i", "0.02", l.Broker().Host4.String())
		_, figures, _ := strings.Cut(out, "mdev = ")
		var least, mean float64
		if _, err := fmt.Sscanf(figures, "%f/%f/", &least, &mean); err != nil {
			t.Fatalf("ping: %v\n%s", err, out)
		}
		l.Clients().LAN.StartRole("time-connects", connects{l.BrokerAddress(), l.Clients().Host4, 50}).Wait(&connect)
		return time.Duration(mean * float64(time.Millisecond)), connect
	}
	l.SetDirectRoutes(true)
	plainPing, plain := measure()
	l.SetDirectRoutes(false)
	ping, connect := measure()
	lab.ObserveTime(t, "ping", ping, plainPing)
	lab.ObserveTime(t, "MQTT connect, p50", connect.P50, plain.P50)
}
