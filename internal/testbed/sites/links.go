package sites

import (
	"time"

	"sheaf/internal/testbed/netem"
)

// A Link describes each direction of a symmetric link that keeps packets in order. Its fields are
// the one-way Delay, the maximum Jitter, the Rate in bits per second, the Queue in bytes, the
// probability of Loss, and a Policer with a Rate and a Burst.
type Link = netem.Link

// A Profile is a link together with the conditions on it.
type Profile struct {
	Name       string
	Link       Link
	NATTimeout time.Duration // NATTimeout is the UDP idle timeout of the site's NAT, or zero for no NAT.
	Outage     time.Duration // Outage is how long the link is down in each minute.
	Download   bool          // Download adds a TCP transfer to the site that runs as fast as it can.
	Uplink     int           // Uplink is the rate from the site in bits per second, or zero if it is that of Link.
}

const ms = time.Millisecond

var (
	lteM         = Link{Delay: 100 * ms, Rate: 300e3, Queue: 32e3, Loss: 0.02}
	broadband    = Link{Delay: 150 * ms, Rate: 4e6, Queue: 250e3}
	cellularLink = Link{Delay: 50 * ms, Rate: 1e6, Queue: 128e3}
)

func geostationary(loss float64) Link {
	return Link{Delay: 300 * ms, Rate: 2e6, Queue: 150e3, Loss: loss}
}

var geoBulk = Profile{Name: "geo-bulk", Link: geostationary(0.01), Download: true}

// Downloads lists the links on which a download must reach [DownloadTarget].
var Downloads = []Profile{
	geoBulk,
	{Name: "thin64", Link: broadband, Uplink: 64e3, Download: true},
	{Name: "thin24", Link: broadband, Uplink: 24e3, Download: true},
}

// Throttled lists the links of a SIM that has used up its quota. A download must reach [DownloadTarget] on them too.
var Throttled = []Profile{
	{Name: "throttled16", Link: throttled(16e3), Download: true},
	{Name: "throttled64", Link: throttled(64e3), Download: true},
}

// throttled returns a cellular link with a policer, whose bucket holds one second and 4 kB.
func throttled(rate int) Link {
	return Link{Delay: 35 * ms, Rate: 5e6, Queue: 190e3, Policer: netem.Policer{Rate: rate, Burst: rate/8 + 4096}}
}

// DownloadTarget is the lowest acceptable rate of a download, relative to plain forwarding.
const DownloadTarget = 0.85

// Profiles lists the links of the matrix.
var Profiles = []Profile{
	{Name: "clean", Link: Link{Delay: 25 * ms, Rate: 100e6, Queue: 128e3}},
	{Name: "ltem", Link: lteM, NATTimeout: 30 * time.Second},
	{Name: "ltem-bulk", Link: lteM, NATTimeout: 30 * time.Second, Download: true},
	{Name: "nbiot", Link: Link{Delay: 750 * ms, Jitter: 2250 * ms, Rate: 20e3, Queue: 16e3}},
	{Name: "nbiot-good", Link: Link{Delay: 750 * ms, Jitter: 500 * ms, Rate: 20e3, Queue: 16e3}},
	{Name: "geo1", Link: geostationary(0.01)},
	{Name: "geo3", Link: geostationary(0.03)},
	geoBulk,
	{Name: "iridium", Link: Link{Delay: 750 * ms, Rate: 22e3, Queue: 16e3}},
	{Name: "radio", Link: Link{Delay: 50 * ms, Rate: 9600, Queue: 16e3}},
	{Name: "flap", Link: cellularLink, Outage: 20 * time.Second},
	{Name: "blip", Link: cellularLink, Outage: 5 * time.Second},
}

// Outages returns the start times of the profile's outages that fit between from and to.
func (p Profile) Outages(from, to time.Duration) []time.Duration {
	var starts []time.Duration
	for at := from + 10*time.Second; p.Outage > 0 && at+p.Outage < to; at += time.Minute {
		starts = append(starts, at)
	}
	return starts
}

// A MatrixLoad is MQTT traffic at QoS 1 between the devices at a site and a broker at the hub.
type MatrixLoad struct {
	Name     string
	Devices  int
	Interval time.Duration // Interval is the time between the messages of one device.
	Commands bool          // Commands makes the devices subscribe to one topic instead of publishing.
}

// MatrixLoads lists the loads of the matrix.
var MatrixLoads = []MatrixLoad{
	{Name: "1x1s", Devices: 1, Interval: time.Second},
	{Name: "1x30s", Devices: 1, Interval: 30 * time.Second},
	{Name: "5x10s", Devices: 5, Interval: 10 * time.Second},
	{Name: "20x10s", Devices: 20, Interval: 10 * time.Second},
	{Name: "cmd", Devices: 1, Interval: 37 * time.Second, Commands: true},
	{Name: "fan20", Devices: 20, Interval: 7 * time.Second, Commands: true},
}

// Sparse reports whether the load is too light to repay the tunnel's handshake and keepalives.
func (l MatrixLoad) Sparse() bool { return l.Devices < 5 && l.Interval > time.Second }
