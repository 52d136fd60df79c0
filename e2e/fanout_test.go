//go:build linux

package e2e

import (
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// TestFanOut compares the link bytes and latency of a fan-out to 100 subscribers with and without the tunnel.
func TestFanOut(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	defer lab.WantNothingLost(t, gateways...)
	f := lab.FanOut{Subscribers: 100, Rate: 20, Length: 5 * time.Second}
	plain := l.FanOutDirect(f)
	f.Length = 10 * time.Second
	m := l.FanOut(f)
	m.Log(t, "sheaf")
	m.WantComplete(t, f.Subscribers)
	t.Logf("%.1f times fewer bytes", plain.PerMessage()/m.PerMessage())
	m.CompareWith(t, "fan-out to 100", plain, lab.MedianSlack*1.3)
	lab.LogGateways(t, gateways...)
}
