package bridge

import (
	"encoding/binary"
	"math"
	"slices"

	"sheaf/internal/base/mqttpacket"
)

// This file keeps a message that matches several filters from arriving several times. In MQTT 5, mosquitto sends one
// copy for each filter, one after the other. A device may also send the same message twice, so equal messages alone
// prove nothing. Sections are those of MQTT 5.0.

// maxSubscriptionID is the largest subscription identifier (section 3.8.2.1.2).
const maxSubscriptionID = 1<<28 - 1

// A run is a series of copies of one message. Only the first is passed on.
type run struct {
	message fingerprint
	// marks has the subscription identifier of each copy of a command, or the packet identifier of each of the site's.
	marks []int
}

// runs holds the latest run of one direction, at QoS 0 and at a higher QoS. Messages at QoS 0 overtake a queue.
type runs [2]run

func (all *runs) of(p mqttpacket.Publish) *run { return &all[min(p.Header().QoS(), 1)] }

// add records a message, and reports whether it is a further copy. That needs room among the run's copies.
func (r *run) add(message fingerprint, mark, copies int, mayFollow bool) (isDuplicate bool) {
	isDuplicate = mayFollow && message == r.message && len(r.marks) > 0 && len(r.marks) < copies
	if !isDuplicate {
		r.message = message
		r.marks = r.marks[:0]
	}
	r.marks = append(r.marks, mark)
	return isDuplicate
}

// isDuplicateMessage reports whether a message of the site is a further copy of the previous one. The site's broker
// makes a known number of copies, with consecutive packet identifiers. After a reconnection, a gap between identifiers
// shows that the copies in between have already been answered.
func (r *relay) isDuplicateMessage(p mqttpacket.Publish, q request) bool {
	if !r.isLevel5() || len(r.record.Out) == 0 {
		return false
	}
	copies := 0
	for _, filter := range r.record.Out {
		if mqttpacket.Covers(filter, p.Topic) {
			copies++
		}
	}

	latest := r.siteRuns.of(p)
	last := len(latest.marks) - 1
	isNext := p.ID == 0 || (last >= 0 && int(p.ID) == latest.marks[last]%math.MaxUint16+1)
	return latest.add(q.message, int(p.ID), copies, isNext)
}

// isDuplicateCommand reports whether a command is the previous one again, for another subscription. A broker that sends
// only one copy names all subscriptions in it (section 3.3.4). The identifiers are removed from p.
func (r *relay) isDuplicateCommand(p *mqttpacket.Publish, q request) bool {
	if !r.identifiesSubscriptions {
		return false
	}
	all, _, _ := mqttpacket.ParseProperties(p.Properties) // A malformed list is left for the site's broker to reject.
	others := all.Without(mqttpacket.SubscriptionID)
	if len(others) < len(all) {
		p.Properties = mqttpacket.AppendProperties(nil, others)
	}

	latest := r.centreRuns.of(*p)
	if len(all)-len(others) != 1 {
		*latest = run{}
		return false
	}
	id, _, _ := mqttpacket.ParseVarint(all.Value(mqttpacket.SubscriptionID)) // The list has been parsed.
	return latest.add(q.message, id, len(r.record.In), !slices.Contains(latest.marks, id))
}

// skipDuplicate discards a further copy, whose rest is read from the side from. Its sender gets the answer after that to
// the first copy, because an answer out of order lets new messages overtake the queue of mosquitto 2.0.12 and earlier.
func (to *receiver) skipDuplicate(from, sender *side, p mqttpacket.Publish, q request) error {
	if _, err := from.r.Discard(p.Unread); err != nil {
		return err
	}
	if h := p.Header(); h.QoS() != 1 || !to.flight.addDuplicate(q) {
		answer(sender, h, q, 0)
	}
	return nil
}

// withSubscriptionID returns the body of a valid SUBSCRIBE with an identifier. That depends only on the filter, because
// the central broker's session keeps it in the commands that wait.
func withSubscriptionID(body []byte, filter string) []byte {
	const packetIDSize = 2
	all, n, _ := mqttpacket.ParseProperties(body[packetIDSize:])
	all = append(all.Without(mqttpacket.SubscriptionID), mqttpacket.Property{
		ID:    mqttpacket.SubscriptionID,
		Value: binary.AppendUvarint(nil, 1+uint64(sum([]byte(filter)))%maxSubscriptionID),
	})
	return slices.Concat(body[:packetIDSize], mqttpacket.AppendProperties(nil, all), body[packetIDSize+n:])
}
