package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Captures on both TUN interfaces contain the same packets, flow by flow.
func TestExact(t *testing.T) {
	concurrently(t)
	for _, offload := range []bool{false, true} {
		t.Run(fmt.Sprintf("offload=%v", offload), func(t *testing.T) {
			sideBySide(t)
			testExact(t, offload)
		})
	}
}

func testExact(t *testing.T, offload bool) {
	l := newLab(t, 2)
	gateways := l.tunnel(tunnelOptions{offload: offload, top: longQueue})
	a, b := l.clients(), l.broker()
	b.mosquitto()
	if offload {
		for _, s := range l.sites { // Let TSO and GRO deliver large segments to the TUN interfaces.
			s.lan.run("ethtool", "-K", "eth0", "tx", "on", "tso", "on", "gso", "on")
			s.gw.run("ethtool", "-K", "lan0", "rx", "on", "gro", "on")
		}
	}
	size := 2048
	if offload {
		size = 66000
	}
	captures := l.captureBoth(size)

	l.fanOut(fanout{subscribers: 40, rate: 20, length: 3 * time.Second}).wantComplete(t, 40)
	l.fanOut(fanout{subscribers: 10, rate: 20, qos: 2, length: 2 * time.Second}).wantComplete(t, 10)
	h := a.lan.help("report", reporters{Broker: l.brokerAddress(), First: a.host4, Count: 30, Every: time.Second, For: 3 * time.Second})
	h.finish(nil)
	a.lan.help("odd", oddities{From: a.host4, To: b.host4, From6: a.host6, To6: b.host6, Count: 400}).wait(nil)
	for _, args := range [][]string{
		{"-c", "20", "-i", "0.02", b.host4.String()},
		{"-c", "10", "-i", "0.02", "-s", "4000", b.host4.String()},
		{"-c", "20", "-i", "0.02", b.host6.String()},
		{"-c", "10", "-i", "0.02", "-s", "4000", b.host6.String()},
		{"-c", "5", "-i", "0.02", "-t", "2", b.host4.String()}, // time exceeded
	} {
		if out, err := a.lan.try("ping", append(args, "-W", "20")...); err != nil && args[4] != "-t" {
			t.Errorf("ping %v: %v\n%s", args, err, out)
		}
	}
	// Limit the rate of the bulk data, so that the TUN queue does not overflow. A packet that the kernel drops
	// after the capture would look like loss in the tunnel.
	l.iperf(a, b, "-n", "3M", "-b", "20M")
	l.iperf(a, b, "-n", "3M", "-b", "20M", "-R")
	l.iperf(a, b, "-n", "1M", "-b", "5M", "-u", "-l", "1200")

	up, down := l.captured(gateways, captures)
	wantNothingLost(t, gateways...)
	protocols := map[uint8]int{}
	for f := range up[1] {
		protocols[f.protocol]++
	}
	for _, p := range []uint8{syscall.IPPROTO_ICMP, syscall.IPPROTO_ICMPV6, syscall.IPPROTO_GRE, 132, 253, 59} {
		if protocols[p] == 0 {
			t.Errorf("no packet of protocol %d came out", p)
		}
	}
	wantExact(t, up, down, offload)
}

// captureBoth starts captures on both TUN interfaces. It lengthens their queues so that the
// kernel drops nothing that a capture has seen, however late a gateway reads.
func (l *lab) captureBoth(size int) (captures [2]tunCapture) {
	for i, s := range l.sites {
		s.gw.ip("link set sheaf0 txqueuelen 32000")
		drops := s.tunDrops()
		captures[i] = tunCapture{s.capture(size), drops}
	}
	return captures
}

// A tunCapture is a capture of a TUN interface.
type tunCapture struct {
	*capture
	// drops is the interface's counter before the capture. It need not be zero: the kernel drops
	// what it sends while the queue is resized, such as a new interface's multicast reports.
	drops string
}

// tunDrops returns the counter of packets that the kernel dropped instead of passing them to the gateway.
func (s *site) tunDrops() string {
	return strings.TrimSpace(s.gw.run("cat", "/sys/class/net/sheaf0/statistics/tx_dropped"))
}

// captured stops all traffic and ends both captures. For each direction it returns the
// packets that entered one gateway and those that left the other.
func (l *lab) captured(gateways []*gateway, captures [2]tunCapture) (up, down [2]map[flow][][]byte) {
	l.t.Helper()
	for _, s := range l.sites {
		s.gw.run("nft", "table inet stop { chain out { type filter hook postrouting priority 0; oifname sheaf0 drop; }; }")
	}
	var last [2]uint64
	eventually(l.t, hangGuard, func() string {
		time.Sleep(time.Second)
		a, b := gateways[0].mustStatus().Peers[0], gateways[1].mustStatus().Peers[0]
		sent, received := [2]uint64{a.Sent.Packets, b.Sent.Packets}, [2]uint64{b.Received.Packets, a.Received.Packets}
		drained := sent == received && sent == last
		last = sent
		return missingUnless(drained, fmt.Sprintf("sent %d packets, received %d", sent, received))
	})
	for i, s := range l.sites {
		if before, after := captures[i].drops, s.tunDrops(); after != before {
			l.t.Fatalf("the TUN interface on %s dropped packets: its counter went from %s to %s", s.gw.name, before, after)
		}
	}
	a, b, atA, atB := l.clients(), l.broker(), captures[0].stop(), captures[1].stop()
	return [2]map[flow][][]byte{from(atA, a), from(atB, a)}, [2]map[flow][][]byte{from(atB, b), from(atA, b)}
}

// wantExact fails the test unless what came out is what went in.
func wantExact(t *testing.T, up, down [2]map[flow][][]byte, offload bool) {
	t.Helper()
	if offload {
		for i := range 2 {
			joinAll(up[i])
			joinAll(down[i])
		}
	}
	wantSame(t, "up", up[0], up[1])
	wantSame(t, "down", down[0], down[1])
}

// iperf runs iperf3 from one site to another, and returns its report.
func (l *lab) iperf(from, to *site, args ...string) []byte {
	l.t.Helper()
	server := launch(l.t, "iperf3 server", to.lan.command("iperf3", "-s", "-1", "-B", to.host4.String()))
	eventually(l.t, hangGuard, func() string {
		return missingUnless(to.lan.command("sh", "-c", "ss -ltn | grep -q :5201").Run() == nil, "iperf3 does not listen")
	})
	cmd := from.lan.command("iperf3", append([]string{"-J", "-c", to.host4.String(), "-B", from.host4.String()}, args...)...)
	out, err := runFor(cmd, hangGuard)
	if err != nil {
		l.t.Fatalf("iperf3 %v: %v\n%s", args, err, out)
	}
	<-server.done
	return out
}

func missingUnless(ok bool, what string) string {
	if ok {
		return ""
	}
	return what
}

// runFor runs a command, but no longer than a limit.
func runFor(cmd *exec.Cmd, limit time.Duration) ([]byte, error) {
	timer := time.AfterFunc(limit, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	return cmd.CombinedOutput()
}
