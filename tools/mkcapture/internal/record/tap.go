package record

import (
	"io"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/link/nested"
	"gvisor.dev/gvisor/pkg/tcpip/stack"

	"sheaf/pcap"
)

// A tap is a link endpoint that records the packets of both directions.
type tap struct {
	nested.Endpoint
	rec *recorder
}

func newTap(lower stack.LinkEndpoint, rec *recorder) *tap {
	t := &tap{rec: rec}
	t.Init(lower, t)
	return t
}

// DeliverNetworkPacket implements stack.NetworkDispatcher. It records an incoming packet.
func (t *tap) DeliverNetworkPacket(protocol tcpip.NetworkProtocolNumber, p *stack.PacketBuffer) {
	if t.rec.take(p) {
		t.Endpoint.DeliverNetworkPacket(protocol, p)
	}
}

// WritePackets implements stack.LinkWriter. It records outgoing packets, and reports the dropped ones as written too.
func (t *tap) WritePackets(packets stack.PacketBufferList) (int, tcpip.Error) {
	var arriving stack.PacketBufferList
	for _, p := range packets.AsSlice() {
		if t.rec.take(p) {
			arriving.PushBack(p)
		}
	}
	if _, err := t.Endpoint.WritePackets(arriving); err != nil {
		return 0, err
	}
	return packets.Len(), nil
}

// A packetWriter stores packets. Each packet is borrowed until Write returns.
type packetWriter interface {
	Write(at time.Time, packet []byte) error
}

// A recorder writes packets to a capture between the calls of start and stop.
type recorder struct {
	clock   *clock
	mu      sync.Mutex
	w       packetWriter
	on      bool
	loses   int // One in this many data packets is dropped after it is recorded, or none if it is 0.
	data    int // data counts the recorded data packets on a lossy link.
	seen    int // seen counts all packets.
	packets int // packets counts the recorded packets.
	err     error
}

// newRecorder returns a recorder that writes to w once it is started.
func newRecorder(w io.Writer, c *clock) (*recorder, error) {
	pw, err := pcap.NewWriter(w)
	return &recorder{clock: c, w: pw}, err
}

func (r *recorder) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.on = true
}

// stop ends the capture and returns how many packets it has.
func (r *recorder) stop() (packets int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.on = false
	return r.packets, r.err
}

// count returns how many packets went through, recorded or not.
func (r *recorder) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.seen
}

// take advances the clock, records a packet, and reports whether the link delivers it.
// The lock keeps the capture in chronological order.
func (r *recorder) take(p *stack.PacketBuffer) (arrives bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen++
	now := r.clock.tick()
	if !r.on || r.err != nil {
		return true
	}
	b := p.ToBuffer()
	defer b.Release()
	r.err = r.w.Write(now, b.Flatten())
	r.packets++
	if r.loses == 0 || b.Size() < withData {
		return true
	}
	r.data++
	return r.data%r.loses != 0
}

// withData is the size in bytes from which a packet counts as a data packet.
// It is the largest possible size of the IPv4 and TCP headers together.
const withData = 120
