// Package links defines the link profiles and MQTT loads on which sheaf is compared with plain
// forwarding. The simulator runs them in virtual time, and `make bench-links` runs them live.
package links

import (
	"fmt"
	"time"
)

// A Link describes each direction of a symmetric link that keeps packets in order.
type Link struct {
	Delay  time.Duration // Delay is the one-way propagation time.
	Jitter time.Duration // Jitter is the maximum of a uniformly distributed extra delay.
	Rate   int           // Rate is in bits of IP packets per second.
	Queue  int           // Queue is the size of the tail-drop buffer in bytes.
	Loss   float64       // Loss is the probability that a packet is lost.
}

// RTT returns the longest round trip of the unloaded link, without transmission time.
func (l Link) RTT() time.Duration { return 2 * (l.Delay + l.Jitter) }

// TransmissionTime returns how long the given number of bytes occupies the link.
func (l Link) TransmissionTime(bytes int) time.Duration {
	return time.Duration(bytes) * 8 * time.Second / time.Duration(l.Rate)
}

// SetupTarget returns the most IP bytes that connecting over the link may take.
func (l Link) SetupTarget() float64 {
	if l.RTT() <= 600*ms {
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
	return s
}

// A Profile is a link together with the conditions on it.
type Profile struct {
	Name       string
	Link       Link
	NATTimeout time.Duration // NATTimeout is the UDP idle timeout of the site's NAT, or zero for no NAT.
	Outage     time.Duration // Outage is how long the link is down in each minute.
	Download   bool          // Download adds a TCP transfer to the site that runs as fast as it can.
}

const ms = time.Millisecond

var (
	lteM     = Link{Delay: 100 * ms, Rate: 300e3, Queue: 32e3, Loss: 0.02}
	cellular = Link{Delay: 50 * ms, Rate: 1e6, Queue: 128e3}
)

func geostationary(loss float64) Link {
	return Link{Delay: 300 * ms, Rate: 2e6, Queue: 150e3, Loss: loss}
}

// Profiles lists the links of the matrix.
var Profiles = []Profile{
	{Name: "clean", Link: Link{Delay: 25 * ms, Rate: 100e6, Queue: 128e3}},
	{Name: "ltem", Link: lteM, NATTimeout: 30 * time.Second},
	{Name: "ltem-bulk", Link: lteM, NATTimeout: 30 * time.Second, Download: true},
	{Name: "nbiot", Link: Link{Delay: 750 * ms, Jitter: 2250 * ms, Rate: 20e3, Queue: 16e3}},
	{Name: "nbiot-good", Link: Link{Delay: 750 * ms, Jitter: 500 * ms, Rate: 20e3, Queue: 16e3}},
	{Name: "geo1", Link: geostationary(0.01)},
	{Name: "geo3", Link: geostationary(0.03)},
	{Name: "geo-bulk", Link: geostationary(0.01), Download: true},
	{Name: "iridium", Link: Link{Delay: 750 * ms, Rate: 22e3, Queue: 16e3}},
	{Name: "radio", Link: Link{Delay: 50 * ms, Rate: 9600, Queue: 16e3}},
	{Name: "flap", Link: cellular, Outage: 20 * time.Second},
	{Name: "blip", Link: cellular, Outage: 5 * time.Second},
}

// Outages returns the start times of the profile's outages that fit between from and to.
func (p Profile) Outages(from, to time.Duration) []time.Duration {
	var starts []time.Duration
	for at := from + 10*time.Second; p.Outage > 0 && at+p.Outage < to; at += time.Minute {
		starts = append(starts, at)
	}
	return starts
}

// A Load is MQTT traffic at QoS 1 between the devices at a site and a broker at the hub.
type Load struct {
	Name     string
	Devices  int
	Interval time.Duration // Interval is the time between the messages of one device.
	Commands bool          // Commands makes the devices subscribe to one topic instead of publishing.
}

// Loads lists the loads of the matrix.
var Loads = []Load{
	{Name: "1x1s", Devices: 1, Interval: time.Second},
	{Name: "1x30s", Devices: 1, Interval: 30 * time.Second},
	{Name: "5x10s", Devices: 5, Interval: 10 * time.Second},
	{Name: "20x10s", Devices: 20, Interval: 10 * time.Second},
	{Name: "cmd", Devices: 1, Interval: 37 * time.Second, Commands: true},
	{Name: "fan20", Devices: 20, Interval: 7 * time.Second, Commands: true},
}

// Sparse reports whether the load is too light to repay the tunnel's handshake and keepalives.
func (l Load) Sparse() bool { return l.Devices < 5 && l.Interval > time.Second }
