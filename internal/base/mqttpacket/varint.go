package mqttpacket

import "errors"

// MaxVarintSize is the size of the longest variable byte integer.
const MaxVarintSize = 4

var (
	// ErrShortVarint reports that the bytes end before the integer does.
	ErrShortVarint = errors.New("incomplete MQTT length")
	// ErrLongVarint reports an integer that does not end within MaxVarintSize bytes.
	ErrLongVarint = errors.New("MQTT length of more than four bytes")
)

// ParseVarint returns the variable byte integer (section 1.5.5) at the start of b, and its size. Such an integer gives
// the length of a packet and of its properties, and [encoding/binary.AppendUvarint] encodes it. ParseVarint accepts
// encodings that are longer than necessary, because MQTT 3.1.1 does.
func ParseVarint(b []byte) (value, n int, err error) {
	for i, c := range b {
		value |= int(c&0x7f) << (7 * i)
		if c < 0x80 {
			return value, i + 1, nil
		}
		if i == MaxVarintSize-1 {
			return 0, 0, ErrLongVarint
		}
	}
	return 0, 0, ErrShortVarint
}
