package keepalive

import (
	"slices"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/parsers/mqtt"
)

// This file takes a connection to the gateway's next process.

const (
	propertyAuthenticationData = 0x16
	// maxRestoredAnswers bounds the answers that a client is owed after a restart. It gets no further ones for its earlier pings.
	maxRestoredAnswers = 1 << 12
)

// Save returns the connection's state.
func (c *Conn) Save(now time.Duration) carryover.MQTT {
	saved := carryover.MQTT{
		State: uint8(c.state), Sent: c.sent.save(), Received: c.received.save(), IsWithheld: c.withheld,
		Version: c.version, ClientID: []byte(c.clientID), KeepAlive: uint16(c.interval / time.Second),
		IsPipelined: c.pipelined, HasLeft: c.left, AcceptedAt: carryover.MomentOf(now, c.acceptedAt),
		Owed: c.owed, Awaited: c.awaited, Longest: c.longest, Pace: c.pace,
		HasPinged: c.hasPinged, IsSettled: c.settled, IsStalled: c.stalled,
		IsSilent: c.silent, WasSilent: c.wasSilent, WasOverdue: c.wasOverdue, Enforces: c.enforces,
		InFlight: c.inFlight, Limit: c.limit,
	}
	if c.state == accepted {
		saved.Silence = c.earlierSilence + now - c.heard
	}
	return saved
}

// Restore undoes Save, and reports false if the state is damaged. The host's timeouts run from now, because the gateway
// could not hear it. The broker's keepalive has run on, so its next ping is due at once.
func Restore(now time.Duration, host Host, saved *carryover.MQTT) (c Conn, ok bool) {
	c = Conn{
		host: host, state: state(saved.State), withheld: saved.IsWithheld,
		version: saved.Version, clientID: string(saved.ClientID), interval: time.Duration(saved.KeepAlive) * time.Second,
		pipelined: saved.IsPipelined, left: saved.HasLeft, acceptedAt: saved.AcceptedAt.Reading(now),
		heard: now, pinged: now, awaitedSince: now, fed: now - maxPeriod,
		owed: min(saved.Owed, maxRestoredAnswers), awaited: saved.Awaited, longest: saved.Longest, earlierSilence: saved.Silence, pace: saved.Pace,
		hasPinged: saved.HasPinged, settled: saved.IsSettled, stalled: saved.IsStalled,
		silent: saved.IsSilent, wasSilent: saved.WasSilent, wasOverdue: saved.WasOverdue, enforces: saved.Enforces,
		inFlight: saved.InFlight, limit: saved.Limit,
	}
	areNumbersValid := carryover.AreCounts(c.owed, c.awaited, c.inFlight, c.limit) &&
		carryover.AreDurations(c.longest, c.earlierSilence, c.pace)
	ok = areNumbersValid && c.state <= ignored && c.limit <= AssumedLimit
	return c, ok && c.sent.restore(&saved.Sent) && c.received.restore(&saved.Received)
}

func (f *framer) save() carryover.MQTTFramer {
	return carryover.MQTTFramer{Packet: f.packets.Save(), Kept: withoutPassword(f.kept, f.packets.Remaining()), Keeps: f.keep}
}

func (f *framer) restore(saved *carryover.MQTTFramer) bool {
	f.kept = slices.Clone(saved.Kept)
	f.keep = saved.Keeps
	return f.packets.Restore(saved.Packet) && len(f.kept) <= maxHandshake
}

// withoutPassword copies the start of a packet that lacks so many bytes, and overwrites its credentials with zeros.
// The password is a CONNECT's last field, so any bytes complete a packet that has reached it.
func withoutPassword(start []byte, missing int) []byte {
	if len(start) == 0 {
		return nil
	}

	packet := slices.Concat(start, make([]byte, missing))
	m, _, _ := mqtt.Parse(packet, 0) // After an error, there are no fields.
	for _, f := range m.Fields {
		if f.Kind == mqtt.FieldPassword || (f.Kind == mqtt.FieldProperty && f.Property == propertyAuthenticationData) {
			clear(f.Bytes(packet))
		}
	}
	return packet[:len(start)]
}
