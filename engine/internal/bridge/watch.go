package bridge

import (
	"time"

	"sheaf/internal/base/mqttpacket"
)

// replayTime is how long after it has connected mosquitto may still repeat its retained messages. They are not new.
const replayTime = 5 * time.Second

// watch acts as the broker of the watch connection, and discards its messages. It calls heard for every packet.
// isDue says that the packet is the copy of a new message at QoS 1 or 2, which has not come in through the bridge.
func watch(site *side, in []string, heard func(isDue bool)) error {
	connectedAt := time.Now()
	for answer := mqttpacket.Append(nil, mqttpacket.CONNACK, 0, 0, 0); ; {
		if err := site.send(answer); err != nil {
			return err
		}
		h, err := mqttpacket.ReadHeader(site.r)
		if err != nil {
			return err
		}
		var topic string
		var id []byte
		if h.Type == mqttpacket.PUBLISH {
			topic, id, err = mqttpacket.SkipPublish(site.r, h)
		} else {
			_, err = site.r.Discard(h.Length)
		}
		if err != nil {
			return err
		}
		isReplayed := h.IsRetained() && time.Since(connectedAt) < replayTime
		heard(id != nil && !isReplayed && !mqttpacket.AnyCovers(in, topic))
		answer = answer[:0]
		switch {
		case id != nil:
			answer = mqttpacket.Append(answer, mqttpacket.PUBACK, 0, id...)
		case h.Type == mqttpacket.PINGREQ:
			answer = mqttpacket.Append(answer, mqttpacket.PINGRESP, 0)
		}
	}
}
