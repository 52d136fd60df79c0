// Package mqttvarint decodes MQTT's variable byte integer (MQTT 5.0 section 1.5.5), which gives the length of a packet
// and of its properties. [encoding/binary.AppendUvarint] encodes it.

package mqttpacket

import "errors"

// MaxSize is the size of the longest encoding.
const MaxSize = 4

var (
	// ErrShort reports that the bytes end before the integer does.
	ErrShort = errors.New("incomplete MQTT length")
	// ErrTooLong reports an integer that does not end within MaxSize bytes.
	ErrTooLong = errors.New("MQTT length of more than four bytes")
)

// Parse returns the integer at the start of b, and its size. It accepts encodings that are longer than necessary,
// because MQTT 3.1.1 does.
func Parse(b []byte) (value, n int, err error) {
	for i, c := range b {
		value |= int(c&0x7f) << (7 * i)
		if c < 0x80 {
			return value, i + 1, nil
		}
		if i == MaxSize-1 {
			return 0, 0, ErrTooLong
		}
	}
	return 0, 0, ErrShort
}
