package bridge

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

// This file has the CONNECT and the CONNACK. Sections are those of MQTT 5.0.

const (
	// siteInflight is mosquitto's default limit on messages in flight.
	siteInflight = 20
	// defaultInflight is the limit in MQTT 5 if neither broker has one. It bounds what waits in the link's buffers.
	defaultInflight = 1000
)

// errWill reports that the central broker lacks a feature that the will uses.
var errWill = errors.New("the central broker refuses the QoS or the retain flag of the will")

// terms holds the features that the central broker has turned off in its CONNACK (section 3.2.2.3).
type terms struct{ lacksQoS1, lacksWildcards, lacksSharing bool }

// login passes on the CONNECT and the CONNACK, and reports whether the central broker has accepted the connection.
// If the broker refuses the will's QoS or retain flag, login clears that flag in connect and returns errWill,
// so that the caller tries again. If mosquitto saw that refusal, it would stop using the feature until it restarts.
func (r *relay) login(connect *mqttpacket.Connect) (bool, error) {
	c := *connect
	r.level = c.Level
	isRelease21 := c.Properties.Number(mqttpacket.TopicAliasMaximum) > 0 // Earlier bridges have no topic aliases.
	// The probes of sheaf bridge have neither property. If a bridge has a will, its first
	// message reports its connection state.
	isMosquitto := c.Properties.Value(mqttpacket.ReceiveMaximum) != nil || isRelease21
	r.expectsState = isMosquitto && c.Flags&mqttpacket.FlagWill != 0
	// Topic aliases are turned off, because a dropped message could define one.
	// Receive Maximum is removed, because mosquitto accepts any number of commands at QoS 1.
	// The central broker's own limit on messages in flight then applies, as in MQTT 3.1.1.
	c.Properties = c.Properties.Without(mqttpacket.TopicAliasMaximum, mqttpacket.ReceiveMaximum)
	if c.Flags&mqttpacket.FlagClean == 0 && c.Properties.Number(mqttpacket.SessionExpiry) == 0 {
		c.Properties = append(c.Properties.Without(mqttpacket.SessionExpiry), mqttpacket.KeepSession())
	}
	sentAt := time.Now()
	r.centre.send(mqttpacket.AppendConnect(nil, c))
	body, err := mqttpacket.Read(r.centre.r, mqttpacket.CONNACK)
	if err != nil || len(body) < 2 {
		return false, cmp.Or(err, mqttpacket.ErrMalformed)
	}
	var offered mqttpacket.Properties
	isAccepted := body[1] == 0
	switch {
	case !r.isLevel5():
	case body[1] == codeNoRetain && c.Flags&mqttpacket.FlagWillRetain != 0:
		connect.Flags &^= mqttpacket.FlagWillRetain
		return false, errWill
	case body[1] == codeNoQoS && c.Flags&mqttpacket.FlagWillQoS1 != 0:
		connect.Flags &^= mqttpacket.FlagWillQoS1
		return false, errWill
	case body[1] == codeVersion:
		// mosquitto falls back to MQTT 3.1.1 only if it gets that version's code for this refusal.
		body = []byte{0, 1}
	case isAccepted && len(body) > 2:
		if offered, _, err = mqttpacket.ParseProperties(body[2:]); err != nil {
			return false, err
		}
	}
	r.accept(offered, time.Since(sentAt))
	if isAccepted && r.isLevel5() {
		body = mqttpacket.AppendProperties(body[:2:2], r.siteProperties(offered, c.Keepalive))
		if !isRelease21 {
			r.prompter = newPrompter(int(r.inflight.Limit))
		}
	}
	r.site.send(mqttpacket.Append(nil, mqttpacket.CONNACK, 0, body...))
	return isAccepted, nil
}

// accept sets the limits of a connection from the properties of its CONNACK. roundTrip is the time from the CONNECT to
// the CONNACK.
func (r *relay) accept(offered mqttpacket.Properties, roundTrip time.Duration) {
	own := r.record.Relay.MaxInflight
	central := uint16(offered.Number(mqttpacket.ReceiveMaximum))
	switch {
	case central != 0 && (own == 0 || central <= own):
		r.inflight = status.BridgeInflight{Limit: central, IsCentral: true}
	case r.isLevel5():
		r.inflight.Limit = cmp.Or(own, defaultInflight)
	default:
		r.inflight.Limit = cmp.Or(own, siteInflight)
	}
	window := int(r.inflight.Limit)
	if !r.isLevel5() && own == 0 { // Only mosquitto has this limit, and some releases exceed it.
		window = math.MaxUint16
	}
	r.centre.flight = newFlight(window, int(r.inflight.Limit), roundTrip)
	r.site.flight = newFlight(math.MaxUint16, math.MaxUint16, 0)

	r.terms = terms{
		lacksQoS1:      offered.IsZero(mqttpacket.MaximumQoS),
		lacksWildcards: offered.IsZero(mqttpacket.WildcardsAvailable),
		lacksSharing:   offered.IsZero(mqttpacket.SharingAvailable),
	}
	hasIdentifiers := r.isLevel5() && !offered.IsZero(mqttpacket.SubscriptionIDsAvailable)
	r.identifiesSubscriptions = hasIdentifiers && mqttpacket.Overlapping(r.record.In) != nil
	r.centre.maxPacket = int(min(offered.Number(mqttpacket.MaximumPacketSize), math.MaxInt32))
	r.centre.lacksRetain = offered.IsZero(mqttpacket.RetainAvailable)
	if r.isLevel5() { // MQTT 3.1.1 has no way to refuse a message.
		r.site.maxPacket = r.record.Relay.MaxCommand
	}
	r.connectedAt = time.Now()
	r.firstCrossing = r.retained.nextSerial()
	r.held = r.retained.latest()
	for _, to := range []*receiver{&r.centre, &r.site} {
		hasRefusedRetain, hasJustEnded := to.blame.recall(r.connectedAt)
		to.lacksRetain = to.lacksRetain || hasRefusedRetain
		to.hasRejectedPacket = hasJustEnded
	}
}

// siteProperties returns the properties of the CONNACK for mosquitto. The relay enforces the central broker's other
// limits itself, because mosquitto would not apply them to the messages that it has already queued, and would keep the
// limits until it restarts.
func (r *relay) siteProperties(offered mqttpacket.Properties, keepalive uint16) mqttpacket.Properties {
	all := mqttpacket.Properties{{
		ID:    mqttpacket.ReceiveMaximum,
		Value: binary.BigEndian.AppendUint16(nil, r.inflight.Limit),
	}}
	// With a longer interval or none, mosquitto would notice a dead connection too late.
	if seconds := offered.Number(mqttpacket.ServerKeepalive); seconds != 0 &&
		(seconds < uint32(keepalive) || keepalive == 0) {
		all = append(all, mqttpacket.Property{
			ID:    mqttpacket.ServerKeepalive,
			Value: offered.Value(mqttpacket.ServerKeepalive),
		})
	}
	return all
}
