//go:build linux

package simulate

import (
	"bytes"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A damage is one step of a corruption script. It hits the first suitable TCP segment after its time.
type damage struct {
	after  time.Duration // after counts from the fault's beginning.
	prefix []byte        // prefix is how the segment's payload must begin.
	apply  func(payload []byte) (ok bool)
}

// TLS records begin with their type and a version (RFC 8446 section 5.1).
var clientHelloRecord, dataRecord = []byte{22, 3, 1}, []byte{23, 3, 3}

// corruptionScript covers both ways in which damage breaks TLS. A wrong tag fails at once, and an
// enlarged length makes the reader wait for the rest of the record. Each happens in a handshake and on a
// lane.
var corruptionScript = []damage{
	{0, dataRecord, swapTag},
	{0, clientHelloRecord, lengthenRecord},
	{8 * sec, dataRecord, swapTag},
	{10 * sec, dataRecord, lengthenRecord},
	{18 * sec, dataRecord, swapTag},
}

// withCorruptionScript returns a copy of k, for one simulation, that damages TCP by the script.
// Random damage would not do for a fixed bound. The order of packets varies between runs, and with
// it whether several handshakes in a row are hit.
func withCorruptionScript(k kind) *kind {
	random, steps := k.packet, corruptionScript
	k.packet = func(f *fault, t *transit) bool {
		if !t.tcp {
			return random(f, t)
		}
		if len(steps) == 0 {
			return false
		}
		step, site, payload := steps[0], t.from.site, header.TCP(header.IPv4(t.data).Payload()).Payload()
		sender := site.number == f.site || bytes.Equal(step.prefix, clientHelloRecord)
		if !sender || site.w.now() < f.at+step.after || !bytes.HasPrefix(payload, step.prefix) || !step.apply(payload) {
			return false
		}
		steps = steps[1:]
		return true
	}
	return &k
}

// swapTag exchanges two of the last bytes. No checksum notices that at an even distance (RFC 1071).
func swapTag(b []byte) bool {
	i := len(b) - 3
	b[i], b[i+2] = b[i+2], b[i]
	return b[i] != b[i+2]
}

// lengthenRecord exchanges the high byte of the record's length with one that makes it 8 to 16 kB.
func lengthenRecord(b []byte) bool {
	const high = 3
	for i := high + 2; i < len(b) && b[high] < 0x20; i += 2 {
		if b[i]&0xe0 == 0x20 {
			b[high], b[i] = b[i], b[high]
			return true
		}
	}
	return false
}
