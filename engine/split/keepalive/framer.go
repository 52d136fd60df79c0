package keepalive

import (
	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers/mqtt"
)

// maxHandshake is the longest CONNECT or CONNACK that is understood. Both gateways see the same
// bytes, so after a longer one they agree to let the pings cross.
const maxHandshake = 16 << 10

// A framer follows one direction of a connection, and can keep a packet. The zero value is at a boundary.
type framer struct {
	packets mqttpacket.Framer
	// kept collects the current packet if keep is set. It is owned.
	kept []byte
	keep bool
}

func (f *framer) atBoundary() bool { return f.packets.AtBoundary() }

func (f *framer) name() mqtt.Name { return mqtt.Name(f.packets.First() >> 4) }

// advance is [mqttpacket.Framer.Advance]. It also fails if a packet that must be kept is too long.
func (f *framer) advance(b []byte) (n int, ok bool) {
	n, ok = f.packets.Advance(b)
	if !ok || (f.keep && len(f.kept)+n+f.packets.Remaining() > maxHandshake) {
		return n, false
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
