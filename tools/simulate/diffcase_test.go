//go:build linux

package simulate

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"sheaf/internal/testbed/sites"
)

// This file describes the cases of TestDifferential. The fields are exported so that package fmt prints their
// durations, and so that a case can be stored as JSON. The zero value of a new field must leave a case as it was.

// A scenario is one case: a fleet, its faults, and what the hosts do.
type scenario struct {
	Seed     uint64
	Link     sites.Link // Each site has such a link.
	Carriers []string
	Windows  windowSpec
	fleetSpec
	Adoption *adoptionSpec `json:",omitempty"` // Adoption is nil if the sites have routes to the servers.
	Faults   []faultSpec
	Servers  []serverSpec
	Clients  []clientSpec
}

// A windowSpec has the keys window and confirm_window of split mode. Zero selects their defaults.
type windowSpec struct{ Window, Confirm time.Duration }

// A fleetSpec describes the gateways. Number 1 is the hub, a spare hub has the last number, and the others are sites.
type fleetSpec struct {
	Sites    int
	SpareHub bool
	Managed  bool // The sites have no [split] table, and take their settings from the hubs.
	Metered  bool
}

// A faultSpec describes a fault, or something that an operator does.
type faultSpec struct {
	Kind       string
	Gateway    int
	At, Length time.Duration
	Windows    windowSpec // Windows applies during the kind set-windows.
	Rate       int        // Rate is that of a policer, in bits per second.
}

// A serverSpec describes a server behind the hubs. Each has one address.
type serverSpec struct {
	Addr    netip.Addr
	Failure failure // Failure is empty if the server always works.
	At, End time.Duration
	// Upstream makes the hubs relay the MQTT clients to the server over TLS, with their site's identity.
	Upstream bool
}

// A failure is a way in which a server is out of service. It has lost its connections afterwards.
type failure string

const (
	processExits failure = "exits"       // Its connections are closed, and new ones are refused.
	processHangs failure = "hangs"       // Its TCP still accepts connections and bytes.
	powerFails   failure = "loses power" // Nothing is answered.
)

// A clientSpec describes a client, and how the servers treat it.
type clientSpec struct {
	Site    int // Site is the number of the client's gateway.
	Dialect dialect
	Servers []int // Servers lists the servers in the order in which the client tries to connect.
	// DialTimeout applies to each server, and WelcomeTimeout to the answer to the client's hello.
	DialTimeout, WelcomeTimeout time.Duration
	Pipelines                   bool          // The client waits neither for the welcome nor for any reply.
	Retry                       time.Duration // Retry is the pause before a new attempt. With zero, there is none.
	Reboots                     bool          // The client boots for each session, and so reuses its ports.

	// The client has Sessions sessions from Begin on. Each lasts for Length, and Pause follows it.
	Sessions             int
	Begin, Length, Pause time.Duration
	Ender                role // Ender is the end that ends a session.
	Ending               farewell
	Flushes              bool // The ender first waits until its TCP has no unacknowledged bytes.

	Will                        bool
	Keepalive, Ping, PongWithin time.Duration
	PingsWhenBusy               bool
	Leniency                    time.Duration // Leniency is how much longer than 1.5 keepalives a broker waits.
	IdleCut                     time.Duration // IdleCut is the idle timeout of a load balancer in front of the servers.

	Abandons *abandonment `json:",omitempty"`

	Ends [2]habits // Ends is indexed by role.
}

// expiry returns how long a broker lets the client be silent.
func (c *clientSpec) expiry() time.Duration { return c.Keepalive*3/2 + c.Leniency }

// A farewell is a way to end a session.
type farewell string

const (
	saysBye         farewell = "says bye and closes"
	saysByeAndWaits farewell = "says bye, half-closes and waits for the close"
	awaitsClose     farewell = "says bye and waits for the close"
	justCloses      farewell = "closes"
	halfCloses      farewell = "half-closes"
	aborts          farewell = "resets"
	freezes         farewell = "freezes"
	switchesOff     farewell = "switches off"
)

// waits reports whether the ender keeps reading until the other end closes.
func (f farewell) waits() bool { return f == saysByeAndWaits || f == awaitsClose || f == halfCloses }

// habits describes how one end of a client's connections behaves.
type habits struct {
	// In each session, the end publishes Count messages of Size bytes, at intervals of Every.
	Count, Size int
	Every       time.Duration
	QoS         byte
	Urgent      bool
	// InFlight, if it is set, limits the messages that await their reply. A further one waits for
	// a slot. With Refuses, that counts as a failure, as it does in Paho for Java.
	InFlight int
	Refuses  bool

	WriteGap     time.Duration // WriteGap, if it is set, separates a message's header from its payload.
	ReadPause    time.Duration // ReadPause follows each message.
	Busy         time.Duration // Busy is how long the end stops reading after a session's first message.
	ReplyDelay   time.Duration
	TCPKeepalive time.Duration // TCPKeepalive is the idle time before the first probe, or zero.
}

const (
	// firstSession leaves the gateways time to connect over the slowest link.
	firstSession = 20 * sec
	// minMessage is the size of the smallest payload, and more than that of any reply.
	minMessage = 30
	// burstMessage is the size of the payloads in a burst.
	burstMessage = 1000
	maxClients   = 4
	// drainLimit is how long a gateway that stops may deliver what waits.
	drainLimit = 30 * sec
	// never is later than the end of any simulation. A few such values can be added.
	never = 1000 * time.Hour
)

func (s *scenario) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %v, queue %d, %v, %+v, %+v", s.Seed, s.Link, s.Link.Queue, s.Carriers, s.Windows, s.fleetSpec)
	if s.Adoption != nil {
		fmt.Fprintf(&b, ", adopted: %+v", *s.Adoption)
	}
	for _, f := range s.Faults {
		fmt.Fprintf(&b, "\n\t%+v", f)
	}
	for i, server := range s.Servers {
		fmt.Fprintf(&b, "\n\tserver %d: %+v", i, server)
	}
	for i, client := range s.Clients {
		fmt.Fprintf(&b, "\n\tclient %d: %+v", i, client)
		if client.Abandons != nil {
			fmt.Fprintf(&b, ", abandons handshakes: %+v", *client.Abandons)
		}
	}
	return b.String()
}
