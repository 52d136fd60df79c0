//go:build linux

package e2e

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// Captures on both TUN interfaces contain the same packets, flow by flow.
func TestExact(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, offload := range []bool{false, true} {
		t.Run(fmt.Sprintf("offload=%v", offload), func(t *testing.T) {
			lab.Parallel(t)
			testExact(t, offload)
		})
	}
}

func testExact(t *testing.T, offload bool) {
	l := lab.New(t, 2)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: offload, Top: lab.LongQueue})
	a, b := l.Clients(), l.Broker()
	b.StartMosquitto()
	if offload {
		for _, s := range l.Sites { // Let TSO and GRO deliver large segments to the TUN interfaces.
			s.LAN.Run("ethtool", "-K", "eth0", "tx", "on", "tso", "on", "gso", "on")
			s.Router.Run("ethtool", "-K", "lan0", "rx", "on", "gro", "on")
		}
	}
	size := 2048
	if offload {
		size = 66000
	}
	captures := l.CaptureBoth(size)

	l.FanOut(lab.FanOut{Subscribers: 40, Rate: 20, Length: 3 * time.Second}).WantComplete(t, 40)
	l.FanOut(lab.FanOut{Subscribers: 10, Rate: 20, QoS: 2, Length: 2 * time.Second}).WantComplete(t, 10)
	h := a.LAN.StartRole("report", lab.Reporters{Broker: l.BrokerAddress(), First: a.Host4, Count: 30, Every: time.Second, For: 3 * time.Second})
	h.Finish(nil)
	a.LAN.StartRole("unusual", unusualPackets{From: a.Host4, To: b.Host4, From6: a.Host6, To6: b.Host6, Count: 400}).Wait(nil)
	for _, args := range [][]string{
		{"-c", "20", "-i", "0.02", b.Host4.String()},
		{"-c", "10", "-i", "0.02", "-s", "4000", b.Host4.String()},
		{"-c", "20", "-i", "0.02", b.Host6.String()},
		{"-c", "10", "-i", "0.02", "-s", "4000", b.Host6.String()},
		{"-c", "5", "-i", "0.02", "-t", "2", b.Host4.String()}, // time exceeded
	} {
		if out, err := a.LAN.Try("ping", append(args, "-W", "20")...); err != nil && args[4] != "-t" {
			t.Errorf("ping %v: %v\n%s", args, err, out)
		}
	}
	// Limit the rate of the bulk data, so that the TUN queue does not overflow. A packet that the kernel drops
	// after the capture would look like loss in the tunnel.
	l.Iperf(a, b, "-n", "3M", "-b", "20M")
	l.Iperf(a, b, "-n", "3M", "-b", "20M", "-R")
	l.Iperf(a, b, "-n", "1M", "-b", "5M", "-u", "-l", "1200")

	up, down := l.FinishCaptures(gateways, captures)
	lab.WantNothingLost(t, gateways...)
	protocols := map[uint8]int{}
	for f := range up[1] {
		protocols[f.Protocol]++
	}
	for _, p := range []uint8{syscall.IPPROTO_ICMP, syscall.IPPROTO_ICMPV6, syscall.IPPROTO_GRE, 132, 253, 59} {
		if protocols[p] == 0 {
			t.Errorf("no packet of protocol %d came out", p)
		}
	}
	lab.WantExact(t, up, down, offload)
}
