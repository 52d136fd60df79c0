//go:build linux

package simulate

import (
	"slices"
	"time"
)

// This file states the times of adoption, which docs/routing.md documents.

const (
	// patienceAfterGap is how much longer the tunnel may take if the direct connection was slow too.
	patienceAfterGap = 10 * sec
	// restartGrace is how long new connections wait for a hub that has announced its stop.
	restartGrace = 10 * sec
	// A site remembers a failure of the tunnel for shortestMemory. That doubles with each further one, up to longestMemory.
	shortestMemory, longestMemory = minute, 15 * minute
	// returnDelay is how long after the last failure the direct connections are reset.
	returnDelay = 3 * minute
	// returnSpacing is the least time between two such resets of one device.
	returnSpacing = 30 * minute
	// slowProbeGrace is how long the tunnel may stay down after a slow probe of the direct path.
	slowProbeGrace = 30 * sec
)

// latency is how long a message may take while nothing is disturbed.
func (c *adoptionCase) latency() time.Duration {
	return sec + 2*c.Link.RTT() + c.Link.TransmissionTime(len(c.Devices)*linkMTU)
}

// handshakeTime is how long a device may take from its SYN to the CONNACK without gateways.
func (c *adoptionCase) handshakeTime() time.Duration {
	return 500*ms + 5*c.Link.RTT() + c.Link.TransmissionTime(maxClients*2*linkMTU)
}

// tunnelRTT is the longest round trip that the site may assume. A stall or a frozen hub lengthens its estimate.
func (c *adoptionCase) tunnelRTT() time.Duration {
	if slices.ContainsFunc(c.Faults, func(f incident) bool { return f.Kind == tunnelStalls || f.Kind == hubFreezes }) {
		return 4*c.Link.RTT() + 500*ms
	}
	return c.Link.RTT()
}

// headStart is how long the tunnel may be silent before the site also dials directly.
func (c *adoptionCase) headStart() time.Duration { return 2*sec + 3*c.tunnelRTT() }

// fallbackTime is how much longer a device may take to connect if the tunnel fails it. The direct connection takes a
// round trip, and the tunnel then gets another 4 s and four round trips.
func (c *adoptionCase) fallbackTime() time.Duration {
	return c.headStart() + c.Link.RTT() + 4*sec + 4*c.tunnelRTT() + c.latency()
}

// outageGrace is the least time for which the tunnel is down before the site probes the direct path.
func (c *adoptionCase) outageGrace() time.Duration { return 10*sec + 4*c.Link.RTT() }

// evictionTime is how long the connections stay in a dead tunnel, from the first packet that it does not deliver. The
// site needs 3 s and a few round trips to notice that, and resets them 5 s after its probe.
func (c *adoptionCase) evictionTime() time.Duration {
	return 3*sec + 4*c.Link.RTT() + 10*sec + 5*sec + 8*c.tunnelRTT() + c.latency()
}

// recoveryTime is how long the gateways may take to carry traffic again after an outage of the given length.
func (c *adoptionCase) recoveryTime(outage time.Duration) time.Duration {
	return 3*sec + 10*c.Link.RTT() + c.Link.TransmissionTime(10e3) + outage/4
}

// idleTime is the longest time for which a connected device sends nothing.
func (d *deviceSpec) idleTime() time.Duration {
	if d.Kind == subscribingDevice {
		return d.Keepalive
	}
	return min(d.Every, d.Keepalive)
}

// noticeTime is the longest time for which a connected device puts nothing into the tunnel that the hub must answer.
// Split mode answers the pings that it can read and sends a heartbeat instead. It also lets the loss of messages at
// QoS 0 go unnoticed for up to revealTime. If they are frequent, they ask for no answer for as long as a heartbeat.
//
// Over TCP, the kernel of a frozen hub still acknowledges such messages, and only the heartbeat or a ping notices.
func (c *adoptionCase) noticeTime(d *deviceSpec, kind incidentKind) time.Duration {
	const revealTime = 20 * sec
	switch {
	case !c.Split:
		return d.idleTime()
	case c.Broker.TLS == noTLS && d.Kind == subscribingDevice, kind == hubFreezes && d.QoS == 0 && slices.Contains(c.Carriers, "tls"):
		return max(d.Keepalive, heartbeat*3/2)
	case d.QoS == 0 && d.Every < revealTime/2:
		return d.idleTime() + heartbeat
	}
	return d.idleTime() + onlyIf(d.QoS == 0, revealTime)
}

// tolerance is the shortest delay that can make a device or its broker give a connection up.
func (c *adoptionCase) tolerance(d *deviceSpec) time.Duration {
	return min(d.Keepalive/2, heartbeat/2)
}
