package keepalive

import "sheaf/parsers/mqtt"

const (
	// maxLengthBytes is the longest encoding of a packet's remaining length (MQTT 5.0 section 1.5.5).
	maxLengthBytes = 4
	// maxHandshake is the longest CONNECT or CONNACK that is understood. Both gateways see the same
	// bytes, so after a longer one they agree to let the pings cross.
	maxHandshake = 16 << 10
)

// A framer finds the boundaries of MQTT packets in one direction of a connection. The zero value is
// at a boundary.
type framer struct {
	first     byte  // first is the first byte of the current packet.
	header    uint8 // header counts the bytes of its fixed header that were seen.
	inBody    bool
	remaining int
	// kept collects the current packet if keep is set. It is owned.
	kept []byte
	keep bool
}

func (f *framer) atBoundary() bool { return f.header == 0 }

func (f *framer) name() mqtt.Name { return mqtt.Name(f.first >> 4) }

// advance consumes the bytes of b that belong to the current packet, and returns their number. The
// packet is complete if the framer is then at a boundary. It fails if the bytes cannot be followed.
func (f *framer) advance(b []byte) (n int, ok bool) {
	for ; n < len(b) && !f.inBody; n++ {
		f.header++
		switch {
		case f.header == 1:
			f.first = b[n]
		case f.header > 1+maxLengthBytes:
			return n, false
		default:
			f.remaining |= int(b[n]&0x7f) << (7 * (f.header - 2))
			f.inBody = b[n]&0x80 == 0
		}
	}
	if f.keep && len(f.kept)+n+f.remaining > maxHandshake {
		return n, false
	}
	if f.inBody {
		body := min(f.remaining, len(b)-n)
		n, f.remaining = n+body, f.remaining-body
		if f.remaining == 0 {
			f.header, f.inBody = 0, false
		}
	}
	if f.keep {
		f.kept = append(f.kept, b[:n]...)
	}
	return n, true
}

// take returns the packet that was kept, and stops keeping.
func (f *framer) take() (packet []byte) {
	packet, f.kept, f.keep = f.kept, nil, false
	return packet
}
