//go:build linux

package simulate

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"sheaf/tools/simulate/links"
)

// This file describes the cases of adoption. The rules for the fields are those of diffcase_test.go.

// An adoptionCase is a site whose devices use an adopted broker, and what happens to them.
type adoptionCase struct {
	Seed     uint64
	Link     links.Link // The tunnel and the direct path share this link.
	Carriers []string
	Split    bool
	Metered  bool
	OldHub   bool // The hub is limited to the previous wire version.
	Broker   brokerSpec
	Faults   []incident
	Devices  []deviceSpec
}

// A brokerSpec describes the adopted server, which speaks MQTT 3.1.1.
type brokerSpec struct {
	IPv6        bool
	OnHub       bool // The broker has an address of the hub's host. Otherwise the hub relays to it.
	TLS         tlsUse
	SpeaksFirst bool // The broker sends a banner before TLS and MQTT.
}

// A tlsUse says whether the devices use TLS, and what the hub does with it.
type tlsUse string

const (
	noTLS            tlsUse = ""
	tlsPassedThrough tlsUse = "passed through"
	tlsEndsAtHub     tlsUse = "ends at the hub"
	tlsEndsAtSite    tlsUse = "ends at the site" // In packet mode it ends at the hub.
)

func (b brokerSpec) address() netip.AddrPort {
	port := uint16(1883)
	switch {
	case b.SpeaksFirst:
		port = 7000
	case b.TLS != noTLS:
		port = 8883
	}
	return netip.AddrPortFrom(lanAddr(1, 0, b.IPv6), port)
}

// isRelayed reports whether the hub connects to the broker from a socket of its own.
func (b brokerSpec) isRelayed() bool {
	return !b.OnHub || b.TLS == tlsEndsAtHub || b.TLS == tlsEndsAtSite
}

// An incident is a fault of an adoptionCase.
type incident struct {
	Kind       incidentKind
	At, Length time.Duration
	Room       int // Room is how many connections the broker accepts through the tunnel during brokerLimitsHub.
}

type incidentKind string

const (
	// These two kinds also affect the site without gateways.
	coverageGap    incidentKind = "gap"
	brokerRestarts incidentKind = "broker restarts"

	tunnelBlocked incidentKind = "tunnel is blocked"
	tunnelStalls  incidentKind = "tunnel stalls" // Its packets arrive when the stall ends.
	hubFreezes    incidentKind = "hub freezes"   // The stock runtime cannot stop a process, and stalls the tunnel instead.
	hubCrashes    incidentKind = "hub crashes"
	hubRestarts   incidentKind = "hub restarts"
	siteCrashes   incidentKind = "site crashes"
	siteRestarts  incidentKind = "site restarts"

	// These kinds affect the new connections that come through the tunnel.
	brokerRefusesHub incidentKind = "broker refuses the hub"
	brokerDropsHub   incidentKind = "broker drops the hub's SYNs"
	brokerClosesHub  incidentKind = "broker accepts the hub and closes"
	brokerIgnoresHub incidentKind = "broker accepts the hub and ignores it"
	brokerLimitsHub  incidentKind = "broker limits the hub's connections"
)

// isShared reports whether the fault also affects a site without gateways.
func (k incidentKind) isShared() bool { return k == coverageGap || k == brokerRestarts }

func (k incidentKind) isBan() bool {
	return k == brokerRefusesHub || k == brokerDropsHub || k == brokerClosesHub || k == brokerIgnoresHub || k == brokerLimitsHub
}

func (k incidentKind) stopsSite() bool { return k == siteCrashes || k == siteRestarts }

// hitsOnlyTunnel reports whether the fault interrupts the tunnel while the direct path works.
func (k incidentKind) hitsOnlyTunnel() bool { return !k.isShared() && !k.isBan() }

// A deviceSpec describes a client. Each has a will and a clean session.
type deviceSpec struct {
	Kind deviceKind
	// The device begins at Begin, and a message of it or for it is due then and after each interval of Every.
	Begin, Every time.Duration
	QoS          byte // At QoS 1 the device sends a message again on each connection until that is acknowledged.
	// Pipelines makes the device send a PUBLISH right behind its CONNECT. A sleeper at QoS 0 then reads nothing at all.
	Pipelines bool
	// Timeout is the time from the SYN to the CONNACK, and also that for a sleeper's PUBACK.
	Timeout time.Duration
	// Retry is the pause after an attempt. With BacksOff it doubles after each failed one, as it does in Paho.
	Retry     time.Duration
	BacksOff  bool
	Keepalive time.Duration // Keepalive is also how long the device waits for the answer to a ping.
	Tries     int           // Tries is the most attempts that a sleeper makes for a message.
	Reboots   bool          // A sleeper boots for each message, and so reuses its ports.
}

type deviceKind string

const (
	publishingDevice  deviceKind = "publisher"
	subscribingDevice deviceKind = "subscriber"
	sleepingDevice    deviceKind = "sleeper" // It connects for each message.
)

// isHasty reports whether the device closes its connection without having read an answer.
func (d *deviceSpec) isHasty() bool { return d.Kind == sleepingDevice && d.Pipelines && d.QoS == 0 }

// handshakeTime is how long a device may take from its SYN to the CONNACK without gateways.
func (c *adoptionCase) handshakeTime() time.Duration {
	return 500*ms + 5*c.Link.RTT() + c.Link.TransmissionTime(maxClients*2*linkMTU)
}

// horizon returns the time until which the devices send at their own pace.
func (c *adoptionCase) horizon() time.Duration {
	last := firstSession
	for _, f := range c.Faults {
		last = max(last, f.At+f.Length)
	}
	return last + minute
}

// due returns the time of a device's nth message. After the horizon the messages become rare, to save CPU time.
func (c *adoptionCase) due(d *deviceSpec, n int) time.Duration {
	early := min(n, int((c.horizon()-d.Begin)/d.Every)+1)
	return d.Begin + time.Duration(early)*d.Every + time.Duration(n-early)*max(d.Every, minute)
}

func (c *adoptionCase) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %v, %v, split: %v, metered: %v, old hub: %v, broker %+v", c.Seed, c.Link, c.Carriers, c.Split, c.Metered, c.OldHub, c.Broker)
	for _, f := range c.Faults {
		fmt.Fprintf(&b, "\n\t%+v", f)
	}
	for i, d := range c.Devices {
		fmt.Fprintf(&b, "\n\tdevice %d: %+v", i, d)
	}
	return b.String()
}
