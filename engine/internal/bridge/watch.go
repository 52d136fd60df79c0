package bridge

import (
	"time"

	"sheaf/internal/base/mqttpacket"
)

// replayTime is how long after it has connected mosquitto may still repeat its retained messages. They are not new.
const replayTime = 5 * time.Second

// watch acts as the broker of the watch connection, and discards its messages. It calls heard for every packet. The
// argument is 0 unless the packet is the copy of a new message at QoS 1 or 2, which has not come in through the bridge.
// The witness hears the new retained messages on the topics that come in.
func watch(site *side, in []string, w *witness, heard func(due fingerprint)) error {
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
			w.hear(time.Now(), fingerprintOf(p))
		}
		heard(due)
		switch {
		case p.ID != 0:
			site.send(appendAnswer(nil, mqttpacket.PUBACK, request{id: p.ID}, 0))
		case h.Type == mqttpacket.PINGREQ:
			site.send(mqttpacket.Append(nil, mqttpacket.PINGRESP, 0))
		}
	}
}
