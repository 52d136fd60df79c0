//go:build linux

package lab

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/internal/testbed/netem"
)

// A Link configures the relay role, which emulates a WAN link between two Ethernet ports.
type Link struct {
	A, B    string
	Delay   time.Duration // Delay is the one-way delay.
	Loss    float64       // Loss is the fraction of frames that are dropped.
	Rate    int           // Rate limits IP traffic in each direction, in bit/s. Zero is unlimited.
	Backlog time.Duration // Backlog is the queueing delay above which frames are dropped.
	Late    float64       // Late is the fraction of frames that are reordered by up to maxLate.
	Twice   float64       // Twice is the fraction of frames that are duplicated.
	NoUDP   bool
	NoThin  bool // NoThin blocks thin datagrams.

	Uplink       int             // Uplink is the rate from A to B, or zero if it is Rate.
	Jitter       time.Duration   // Jitter is the maximum extra delay. Frames stay in order.
	Outages      []time.Duration // Outages lists when the link goes down, from the relay's start.
	OutageLength time.Duration
	Policer      netem.Policer
}

const maxLate = 100 * time.Millisecond

// LinkCounts is the result of the relay role.
type LinkCounts struct{ Carried, Lost, Full, Filtered, Thin, OutageBytes int64 }

// model returns the link's parameters for the emulator.
func (w *Link) model() netem.Link {
	queue := int(math.Round(w.Backlog.Seconds() * float64(w.Rate) / 8))
	return netem.Link{Delay: w.Delay, Jitter: w.Jitter, Rate: w.Rate, Queue: queue, Loss: w.Loss, Policer: w.Policer}
}

func relay(w Link) (*LinkCounts, error) {
	c := &LinkCounts{}
	a, err := openPort(w.A)
	if err != nil {
		return nil, err
	}
	b, err := openPort(w.B)
	if err != nil {
		return nil, err
	}
	go w.forward(w.A, a, b, w.model().Narrowed(w.Uplink), c)
	go w.forward(w.B, b, a, w.model(), c)
	SignalReady()
	AwaitFinish()
	return c, nil
}

// forward passes the frames from one port to the other. The name seeds their faults.
func (w *Link) forward(name string, from, to int, link netem.Link, c *LinkCounts) {
	line := netem.NewLine(context.Background(), RandomFor(name), 1<<16)
	disorder := RandomFor(name + " disorder")
	buf := make([]byte, 1<<16)
	began := time.Now()
	for {
		n, err := unix.Read(from, buf)
		if err != nil {
			if err == unix.EINTR || err == unix.ENETDOWN {
				continue
			}
			return
		}
		if isThin(buf[:n]) {
			atomic.AddInt64(&c.Thin, 1)
		}
		switch {
		case w.isDown(time.Since(began)):
			atomic.AddInt64(&c.OutageBytes, int64(n-ethernetHeader))
			continue
		case w.NoUDP && isUDP(buf[:n]), w.NoThin && isThin(buf[:n]):
			atomic.AddInt64(&c.Filtered, 1)
			continue
		}
		frame := slices.Clone(buf[:n])
		switch _, err := line.Send(link, n-ethernetHeader, func() { w.deliver(disorder, to, frame, c) }); err {
		case netem.ErrFull:
			atomic.AddInt64(&c.Full, 1)
		case netem.ErrLost:
			atomic.AddInt64(&c.Lost, 1)
		}
	}
}

// deliver writes a frame that has crossed the link. It may delay or duplicate the frame.
func (w *Link) deliver(random *rand.Rand, to int, frame []byte, c *LinkCounts) {
	if luck := random.Float64(); luck < w.Late+w.Twice {
		time.AfterFunc(RandomBelow(random, maxLate), func() { _, _ = unix.Write(to, frame) })
		if luck < w.Late {
			return
		}
	}
	if _, err := unix.Write(to, frame); err == nil {
		atomic.AddInt64(&c.Carried, 1)
	}
}

func (w *Link) isDown(at time.Duration) bool {
	return slices.ContainsFunc(w.Outages, func(start time.Duration) bool {
		return start <= at && at < start+w.OutageLength
	})
}

func isUDP(b []byte) bool {
	switch {
	case len(b) >= 34 && binary.BigEndian.Uint16(b[12:]) == unix.ETH_P_IP:
		return b[23] == unix.IPPROTO_UDP
	case len(b) >= 54 && binary.BigEndian.Uint16(b[12:]) == unix.ETH_P_IPV6:
		return b[20] == unix.IPPROTO_UDP
	}
	return false
}

// isThin recognises a thin datagram over IPv4 by its first byte (SPEC.md 11.1).
func isThin(b []byte) bool {
	return isUDP(b) && b[ethernetHeader] == 0x45 && len(b) > 42 && (b[42] < 0x20 || b[42]&0xf0 == 0x30)
}

// openPort opens a raw packet socket on an interface. The socket reads only incoming frames.
func openPort(name string) (int, error) {
	const all = unix.ETH_P_ALL<<8 | unix.ETH_P_ALL>>8 // in network order
	device, err := net.InterfaceByName(name)
	if err != nil {
		return 0, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("packet socket: %w", err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1); err != nil {
		return 0, fmt.Errorf("packet socket: %w", err)
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20)
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: device.Index}); err != nil {
		return 0, fmt.Errorf("packet socket: %s: %w", name, err)
	}
	return fd, nil
}

// Relay replaces the bridge between the first two sites with an emulated link. The returned function restores
// the bridge.
func (l *Lab) Relay(w Link) (remove func()) {
	l.T.Helper()
	end := l.CountingRelay(w)
	return func() { end() }
}

// CountingRelay is like Relay, but the returned function also reports the link's counters.
func (l *Lab) CountingRelay(w Link) (remove func() LinkCounts) {
	l.T.Helper()
	w.A, w.B = l.Sites[0].Port, l.Sites[1].Port
	h := l.WAN.StartRole("relay", w)
	l.WAN.IP("link set "+w.A+" nomaster", "link set "+w.B+" nomaster")
	var once sync.Once
	var c LinkCounts
	return func() LinkCounts {
		once.Do(func() {
			l.WAN.IP("link set "+w.A+" master br0", "link set "+w.B+" master br0")
			h.Finish(&c)
			l.T.Logf("relay: %+v", c)
		})
		return c
	}
}
