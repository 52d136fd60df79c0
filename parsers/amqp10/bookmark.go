package amqp10

import (
	"encoding/binary"
	"slices"
)

// These are the descriptors of what a primer has (2.7.3, 3.5.3, 3.5.4 and 5.3.3.2).
const (
	descriptorAttach   = 0x12
	descriptorSource   = 0x28
	descriptorTarget   = 0x29
	descriptorSASLInit = 0x41
)

// AppendPrimer appends frames that show a new framer whether the sender is a client, and the addresses of its links.
func (fr *framer) AppendPrimer(dst []byte) []byte {
	if fr.isClient {
		dst = appendFrame(dst, typeSASL, 0, describedList(descriptorSASLInit))
	}
	if fr.links == nil {
		return dst
	}

	for _, k := range fr.links.list {
		if !k.attached || len(k.address) == 0 {
			continue
		}
		handle := binary.BigEndian.AppendUint32([]byte{codeUint32}, k.handle)
		source, target := describedList(descriptorSource, encodeText(k.other)), describedList(descriptorTarget, encodeText(k.address))
		isReceiver, mode := []byte{codeFalse}, []byte{codeNull}
		attach := describedList(descriptorAttach, encodeText(nil), handle, isReceiver, mode, mode, source, target)
		dst = appendFrame(dst, typeAMQP, k.channel, attach)
	}
	return dst
}

func appendFrame(dst []byte, frameType byte, channel uint16, performative []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(frameHeaderLen+len(performative)))
	dst = append(dst, frameHeaderLen/4, frameType)
	dst = binary.BigEndian.AppendUint16(dst, channel)
	return append(dst, performative...)
}

func describedList(descriptor byte, fields ...[]byte) []byte {
	content := binary.BigEndian.AppendUint32(nil, uint32(len(fields)))
	content = append(content, slices.Concat(fields...)...)
	list := binary.BigEndian.AppendUint32([]byte{codeDescribed, codeUlong8, descriptor, codeList32}, uint32(len(content)))
	return append(list, content...)
}

func encodeText(text []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{codeString32}, uint32(len(text))), text...)
}
