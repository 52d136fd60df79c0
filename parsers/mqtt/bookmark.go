package mqtt

import (
	"encoding/binary"

	"sheaf/internal/base/mqttpacket"
)

// AppendPrimer appends packets that show a new framer the protocol's version and the topic aliases.
func (fr *framer) AppendPrimer(dst []byte) []byte {
	switch fr.version {
	case 0:
	case 5:
		dst = mqttpacket.Append(dst, mqttpacket.Type(CONNACK), 0, 0, 0, 0)
	default:
		dst = mqttpacket.Append(dst, mqttpacket.Type(CONNACK), 0, 0, 0)
	}
	if fr.aliases == nil {
		return dst
	}

	for i, t := range fr.aliases.topics {
		if len(t.text) > 0 {
			body := append(mqttpacket.AppendString(nil, string(t.text)), aliasSize, propTopicAlias)
			dst = mqttpacket.Append(dst, mqttpacket.Type(PUBLISH), 0, binary.BigEndian.AppendUint16(body, uint16(i+1))...)
		}
	}
	return dst
}
