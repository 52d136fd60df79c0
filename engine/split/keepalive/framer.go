package keepalive

import (
	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers/mqtt"
)

// maxHandshake is the longest CONNECT or CONNACK that is understood. Both gateways see the same
// bytes, so after a longer one they agree to let the pings cross.
const maxHandshake = 16 << 10

// A framer finds the boundaries of MQTT packets in one direction of a connection. The zero value is
// at a boundary.
type framer struct {
	// header holds the first headerLen bytes of the current packet's fixed header.
	header    [1 + mqttpacket.MaxVarintSize]byte
	headerLen uint8
	inBody    bool
	remaining int
	// kept collects the current packet if keep is set. It is owned.
	kept []byte
	keep bool
}

func (f *framer) atBoundary() bool { return f.headerLen == 0 }

func (f *framer) name() mqtt.Name { return mqtt.Name(f.header[0] >> 4) }

// advance consumes the bytes of b that belong to the current packet, and returns their number. The
// packet is complete if the framer is then at a boundary. It fails if the bytes cannot be followed, and the
// framer must then be discarded.
func (f *framer) advance(b []byte) (n int, ok bool) {
	for ; n < len(b) && !f.inBody; n++ {
		f.header[f.headerLen] = b[n]
		f.headerLen++
		length, _, err := mqttpacket.ParseVarint(f.header[1:f.headerLen])
		if err == mqttpacket.ErrLongVarint {
			return n, false
		}
		f.remaining = length
		f.inBody = err == nil
	}
	if f.keep && len(f.kept)+n+f.remaining > maxHandshake {
		return n, false
	}
	if f.inBody {
		body := min(f.remaining, len(b)-n)
		n += body
		f.remaining -= body
		if f.remaining == 0 {
			f.headerLen = 0
			f.inBody = false
		}
	}
	if f.keep {
		f.kept = append(f.kept, b[:n]...)
	}
	return n, true
}

// take returns the packet that was kept, and stops keeping.
func (f *framer) take() (packet []byte) {
	packet = f.kept
	f.kept = nil
	f.keep = false
	return packet
}
