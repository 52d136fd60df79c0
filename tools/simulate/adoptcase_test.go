//go:build linux

package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/internal/testbed/sites"
)

// This file describes the cases of adoption. The rules for the fields are those of diffcase_test.go.

// An adoptionCase is a site whose devices use an adopted broker, and what happens to them.
type adoptionCase struct {
	Seed     uint64
	Link     sites.Link // The tunnel and the direct path share this link.
	Carriers []string
	Split    bool
	Metered  bool
	Broker   brokerSpec
	Faults   []incident
	Devices  []deviceSpec
	// Watch is how long the case goes on after the ways of its devices have been inspected. If it is zero, they are not.
	Watch time.Duration `json:",omitzero"`
	// InspectAfter replaces returnDeadline as the time between the fault and the inspection.
	InspectAfter time.Duration `json:",omitzero"`
	// OneHost makes the devices programs on one host, which never reboots.
	OneHost bool `json:",omitzero"`
}

func (c *adoptionCase) judgesWays() bool { return c.Watch > 0 }

// A brokerSpec describes the adopted server, which speaks MQTT 3.1.1.
type brokerSpec struct {
	IPv6        bool
	OnHub       bool // The broker has an address of the hub's host. Otherwise the hub relays to it.
	TLS         tlsUse
	SpeaksFirst bool // The broker sends a banner before TLS and MQTT.
	// DeviceAddresses is the key of [[adoption]].
	DeviceAddresses bool `json:",omitzero"`
	// RequiresCertificates gives the devices client certificates, and the hub their CA.
	RequiresCertificates bool `json:",omitzero"`

	// The remaining fields need a case whose ways are judged.
	StopsAtTLS12, SendsNoTickets bool `json:",omitzero"`
	// SpeaksFirstInTLS sends the banner after the TLS handshake.
	SpeaksFirstInTLS bool `json:",omitzero"`
	// HasDefaultCertificate gives a client without the broker's name a certificate whose key the hub lacks.
	HasDefaultCertificate bool `json:",omitzero"`
	// TurnsHubAway closes the connections through the tunnel after their TLS handshake, unless fewer than Room are logged in.
	TurnsHubAway bool `json:",omitzero"`
	Room         int  `json:",omitzero"`
	// RefusesTunnel says how the broker refuses the logins that come through the tunnel.
	RefusesTunnel refusal `json:",omitzero"`
	// DropsDirect makes a firewall drop the SYNs on the direct path.
	DropsDirect bool `json:",omitzero"`
}

// A refusal is how a broker treats a login from an address that it does not allow.
type refusal string

const (
	noRefusal       refusal = ""
	refusesAtOnce   refusal = "refuses at once"
	refusesLate     refusal = "refuses, closes late" // The client leaves first.
	refusesSilently refusal = "ignores the login"
)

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

// isRelayed reports whether the hub connects to the broker itself, instead of passing packets to it.
func (b brokerSpec) isRelayed() bool { return !b.OnHub || b.isDecryptable() }

// isDecryptable reports whether the hub has the broker's certificate.
func (b brokerSpec) isDecryptable() bool { return b.TLS == tlsEndsAtHub || b.TLS == tlsEndsAtSite }

// An incident is a fault of an adoptionCase.
type incident struct {
	Kind       incidentKind
	At, Length time.Duration
	Room       int // Room is how many connections the broker accepts through the tunnel during brokerLimitsHub.
}

type incidentKind string

const (
	// These kinds also affect the site without gateways.
	coverageGap                  incidentKind = "gap"
	downlinkGap                  incidentKind = "gap in the downlink"
	brokerRestarts               incidentKind = "broker restarts"
	brokerRestartsBehindProxy    incidentKind = "broker restarts behind a proxy"     // The proxy accepts and closes meanwhile.
	brokerRestartsBehindTLSProxy incidentKind = "broker restarts behind a TLS proxy" // It closes after the handshake.
	brokerRestartsBusy           incidentKind = "broker restarts and is busy"        // It answers only when the fault ends.
	brokerStalls                 incidentKind = "broker stalls"
	deviceClocksAreWrong         incidentKind = "devices' clocks are wrong" // They take every certificate for not yet valid.

	// The broker's certificate and key change at one host when these kinds begin, and at the other when they end.
	hubRenewsFirst        incidentKind = "hub renews first"
	brokerRenewsFirst     incidentKind = "broker renews first"
	brokerRestartsRenewed incidentKind = "broker restarts with a new certificate"
	// Both renew only when this kind ends. The devices' clocks are behind, so only the hub sees an expired certificate.
	certificateExpires incidentKind = "certificate expires"
	// The clock is 20 years ahead, and that of the other gateway behind. On the stock runtime these kinds do nothing.
	hubClockIsWrong  incidentKind = "hub's clock is wrong"
	siteClockIsWrong incidentKind = "site's clock is wrong"

	tunnelBlocked incidentKind = "tunnel is blocked"
	tunnelStalls  incidentKind = "tunnel stalls" // Its packets arrive when the stall ends.
	hubFreezes    incidentKind = "hub freezes"   // The stock runtime cannot stop a process, and stalls the tunnel instead.
	hubCrashes    incidentKind = "hub crashes"
	hubRestarts   incidentKind = "hub restarts"
	siteCrashes   incidentKind = "site crashes"
	siteRestarts  incidentKind = "site restarts"

	// These kinds affect the new connections that come through the tunnel.
	brokerRefusesHub  incidentKind = "broker refuses the hub"
	brokerDropsHub    incidentKind = "broker drops the hub's SYNs"
	brokerClosesHub   incidentKind = "broker accepts the hub and closes"
	brokerIgnoresHub  incidentKind = "broker accepts the hub and ignores it"
	brokerLimitsHub   incidentKind = "broker limits the hub's connections"
	proxyTurnsHubAway incidentKind = "proxy closes the hub's connections after the handshake"
)

// isShared reports whether the fault also affects a site without gateways.
func (k incidentKind) isShared() bool {
	return k.isGap() || k.stopsBroker() || k == deviceClocksAreWrong
}

func (k incidentKind) isGap() bool { return k == coverageGap || k == downlinkGap }

func (k incidentKind) restartsBroker() bool {
	return slices.Contains([]incidentKind{brokerRestarts, brokerRestartsBehindProxy, brokerRestartsBehindTLSProxy, brokerRestartsBusy, brokerRestartsRenewed}, k)
}

func (k incidentKind) stopsBroker() bool { return k.restartsBroker() || k == brokerStalls }

func (k incidentKind) isBan() bool {
	return slices.Contains([]incidentKind{brokerRefusesHub, brokerDropsHub, brokerClosesHub, brokerIgnoresHub, brokerLimitsHub, proxyTurnsHubAway}, k)
}

// mayRefuse reports whether the fault can keep a connection from the broker although the link works.
func (k incidentKind) mayRefuse() bool { return k.stopsBroker() || k.isBan() || k.hitsOnlyTunnel() }

func (k incidentKind) stopsSite() bool { return k == siteCrashes || k == siteRestarts }

// hitsOnlyTunnel reports whether the fault interrupts the tunnel while the direct path works.
func (k incidentKind) hitsOnlyTunnel() bool {
	return k.stopsSite() || slices.Contains([]incidentKind{tunnelBlocked, tunnelStalls, hubFreezes, hubCrashes, hubRestarts}, k)
}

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

	// The remaining fields need a case whose ways are judged.
	Firmware firmware `json:",omitzero"`
	Defect   defect   `json:",omitzero"`
	Protocol string   `json:",omitzero"` // Protocol is what the device offers by ALPN, which the broker ignores.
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
	fmt.Fprintf(&b, "seed %d: %v, %v, split: %v, metered: %v, broker %+v", c.Seed, c.Link, c.Carriers, c.Split, c.Metered, c.Broker)
	if c.OneHost {
		b.WriteString(", on one host")
	}
	for _, f := range c.Faults {
		fmt.Fprintf(&b, "\n\t%+v", f)
	}
	for i, d := range c.Devices {
		fmt.Fprintf(&b, "\n\tdevice %d: %+v", i, d)
	}
	return b.String()
}
