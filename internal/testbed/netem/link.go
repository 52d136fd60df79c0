// Package netem emulates a network link for the tests, the benchmarks and the demo.
//
// A [Link] holds the parameters. A [Queue] is the model: it decides whether and when each packet
// arrives, and has no goroutine or clock. A [Line] delivers packets at those times, in real or in
// virtual time. A [Relay] puts a Line in each direction between two UDP sockets.
//
// Packets stay in order. Faults such as reordering, duplication and outages are up to the caller.
package netem

import (
	"fmt"
	"time"
)

// A Link describes each direction of a symmetric link that keeps packets in order. The zero value
// is a link without delay, loss or limits.
type Link struct {
	Delay  time.Duration // Delay is the one-way propagation time.
	Jitter time.Duration // Jitter is the maximum of a uniformly distributed extra delay.
	Tail   time.Duration // Tail is the mean of a further delay, which is exponentially distributed.
	Rate   int           // Rate is in bits of IP packets per second. Zero means unlimited.
	Queue  int           // Queue is the size of the tail-drop buffer in bytes. Zero means unlimited.
	Loss   float64       // Loss is the probability that a packet is lost.

	// Policer drops packets before they enter the buffer, as the operator of a throttled SIM does.
	Policer Policer
}

// A Policer is a token bucket that drops the packets which exceed it, and delays none. The zero value
// drops nothing.
type Policer struct {
	Rate  int // Rate is in bits of IP packets per second.
	Burst int // Burst is the size of the bucket in bytes.
}

// RTT returns the longest round trip of the unloaded link, without transmission time and Tail.
func (l Link) RTT() time.Duration { return 2 * (l.Delay + l.Jitter) }

// TransmissionTime returns how long the given number of bytes occupies the link.
func (l Link) TransmissionTime(bytes int) time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return time.Duration(bytes) * 8 * time.Second / time.Duration(l.Rate)
}

// Narrowed returns the return path of an asymmetric link: it has the given rate and a queue of
// one second, or at least two packets. A rate of zero leaves the link as it is.
func (l Link) Narrowed(rate int) Link {
	if rate > 0 {
		l.Rate = rate
		l.Queue = max(rate/8, 3000)
	}
	return l
}

// SetupTarget returns the most IP bytes that connecting over the link may take.
func (l Link) SetupTarget() float64 {
	if l.RTT() <= 600*time.Millisecond {
		return 12e3
	}
	return 25e3
}

// String returns the link's rate, round trip and loss.
func (l Link) String() string {
	s := fmt.Sprintf("%g kbit/s, round trip %v", float64(l.Rate)/1000, 2*l.Delay)
	if l.Jitter > 0 {
		s += fmt.Sprintf(" to %v", l.RTT())
	}
	if l.Loss > 0 {
		s += fmt.Sprintf(", %.2g %% loss", 100*l.Loss)
	}
	if l.Policer.Rate > 0 {
		s += fmt.Sprintf(", policed to %g kbit/s", float64(l.Policer.Rate)/1000)
	}
	return s
}
