package sites

import "time"

// These are the lengths of a condition's events.
const (
	OutageLength   = time.Minute
	PowerCutLength = 10 * time.Second
)

// LeastDelay is the shortest one-way delay of a link with jitter.
const LeastDelay = 30 * time.Millisecond

// A Condition is what a carrier's network does to a site. The zero value is a perfect link.
type Condition struct {
	Name, Title string
	BlocksUDP   bool
	NATTimeout  time.Duration // NATTimeout is how long an idle UDP mapping lasts. Zero means that there is no NAT.
	Loss        float64       // Loss is the share of packets that are lost in each direction.
	// Jitter, if set, makes the one-way delay LeastDelay plus an exponentially distributed time with this mean.
	// Packets stay in order, as on a radio bearer.
	Jitter time.Duration
	// Outages and PowerCuts count the events of a day. Nothing is billed while they last. A power cut
	// restarts the gateway and the devices, and the site returns with a new address.
	Outages, PowerCuts int
}

// A Case is a load under a condition.
type Case struct {
	Load      Load
	Condition Condition
	Settings  Settings
	// Length, if set, shortens the simulated day. The condition must then have no events.
	Length time.Duration
	// Limit is the most that split mode may cost in MB a month. Zero stands for the cost without a tunnel.
	Limit float64
	// Live is set if the counted minutes of a live run have enough messages to check the simulation.
	Live bool
}

// Name returns the name by which flags select the case.
func (c Case) Name() string { return c.Load.Name + "-" + c.Condition.Name }

// Title returns the name of the case's row in the data files.
func (c Case) Title() string { return c.Condition.Title + ": " + c.Load.Title }

var (
	udpBlocked = Condition{Name: "udp-blocked", Title: "UDP blocked", BlocksUDP: true}
	vehicle    = Condition{
		Name:       "vehicle",
		Title:      "Vehicle",
		NATTimeout: 30 * time.Second,
		Loss:       0.02,
		Outages:    20,
		PowerCuts:  1,
	}
	carrierNAT = Condition{Name: "nat", Title: "60 s NAT", NATTimeout: time.Minute}

	// rareSensor has a keepalive that was chosen for a metered link.
	rareSensor = Load{
		Name:       "1x5m-ka",
		Title:      "One sensor, every 5 min, keepalive 20 min",
		Devices:    1,
		Interval:   5 * time.Minute,
		QoS:        1,
		Keepalives: []time.Duration{20 * time.Minute},
	}
)

// Cases lists the months that are simulated.
var Cases = []Case{
	{Load: LoadNamed("1x30s"), Condition: udpBlocked, Limit: 26, Live: true},
	{Load: LoadNamed("5x10s"), Condition: udpBlocked, Limit: 320, Live: true},
	{Load: LoadNamed("idle30"), Condition: udpBlocked, Limit: 20, Live: true},
	{Load: LoadNamed("1x30s"), Condition: vehicle},
	{Load: LoadNamed("5x10s"), Condition: vehicle, Live: true},
	{Load: LoadNamed("idle30"), Condition: vehicle},
	{Load: rareSensor, Condition: carrierNAT, Limit: 3},
}
