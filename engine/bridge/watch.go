package bridge

import (
	"time"

	"sheaf/internal/base/mqttpacket"
)

// replayTime is how long after connecting mosquitto may still repeat its stored retained messages.
const replayTime = 5 * time.Second

// watch acts as the broker of the watch connection, and discards the messages. It calls onPacket for every packet. The
// argument is the fingerprint of a new message at QoS 1 or 2 that the bridge must forward, and 0 for any other packet.
// New retained messages on the incoming topics, which are listed in in, go to the witness.
func watch(site *side, in []string, w *witness, onPacket func(due fingerprint)) error {
	connectedAt := time.Now()
	site.send(mqttpacket.Append(nil, mqttpacket.CONNACK, 0, 0, 0))
	for {
		h, err := mqttpacket.ReadHeader(site.r)
		if err != nil {
			return err
		}
		p := mqttpacket.Publish{Unread: h.Length}
		if h.Type == mqttpacket.PUBLISH {
			if p, err = mqttpacket.ReadPublish(site.r, h, mqttpacket.Level311); err != nil {
				return err
			}
		}
		if _, err := site.r.Discard(p.Unread); err != nil {
			return err
		}
		var due fingerprint
		isReplayed := h.IsRetained() && time.Since(connectedAt) < replayTime
		switch {
		case p.ID == 0 || isReplayed:
		case !mqttpacket.AnyCovers(in, p.Topic):
			due = fingerprintOf(p)
		case h.IsRetained():
			w.notePublish(time.Now(), fingerprintOf(p))
		}
		onPacket(due)
		switch {
		case p.ID != 0:
			site.send(appendAnswer(nil, mqttpacket.PUBACK, request{id: p.ID}, 0))
		case h.Type == mqttpacket.PINGREQ:
			site.send(mqttpacket.Append(nil, mqttpacket.PINGRESP, 0))
		}
	}
}
