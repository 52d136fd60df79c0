package parsers

import "github.com/cespare/xxhash/v2"

// MaxKeyEvent is the number of bytes of a topic that MessageKey hashes. A scanner never has to buffer more of a
// topic than this.
const MaxKeyEvent = 256

// MessageKey computes a Span.Key, which is never 0. It hashes the protocol, the message type, the first
// MaxKeyEvent bytes of the topic and the topic's full length, topicLen. A longer topic may be passed truncated to
// MaxKeyEvent bytes.
func MessageKey(id ProtocolID, name uint8, topic []byte, topicLen int) uint64 {
	h := xxhash.Sum64(topic[:min(len(topic), MaxKeyEvent)])
	h ^= (uint64(topicLen)<<16 | uint64(id)<<8 | uint64(name)) * 0x9e3779b97f4a7c15
	h *= 0xff51afd7ed558ccd
	h ^= h >> 32
	return max(h, 1)
}
