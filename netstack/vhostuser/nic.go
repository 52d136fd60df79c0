//go:build linux

package vhostuser

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"sheaf/netstack/link"
	"sheaf/netstack/virtio"
)

// These virtio-net features (virtio 1.2 section 5.1.3) are offered in addition to virtio.FeatureMergeable. No
// offloads are offered, so every packet has a complete checksum and fits the MTU.
const (
	featureMTU = 1 << 3 // the configuration space holds the MTU
	featureMAC = 1 << 5 // the configuration space holds the MAC address
)

// These offsets refer to the virtio-net configuration space (section 5.1.4). Only its first fields are provided:
// mac, status, max_virtqueue_pairs and mtu.
const (
	configMAC = 0
	configMTU = 10
	configLen = 12
)

// The queues of a NIC (section 5.1.2).
const (
	receiveQueue  = 0
	transmitQueue = 1
)

// These are the offsets of flags, gso_type and num_buffers in the header that precedes each frame (section 5.1.6).
// The header is virtio.NetHeaderLen bytes long.
const (
	headerFlags      = 0
	headerGSO        = 1
	headerBuffers    = 10
	flagNeedsPartial = 1 // VIRTIO_NET_HDR_F_NEEDS_CSUM
)

// batchSize is the most frames transferred under one lock and with one interrupt. A guest was measured at 10
// frames per kick. 64 leaves room for a fan-out burst, and takes about 20 us.
const batchSize = 64

// minMTU is the smallest valid value of the mtu field (section 5.1.4.1).
const minMTU = 68

// A NICConfig specifies a NIC's socket and the settings that the NIC reports to the guest.
type NICConfig struct {
	Path string           // the path of the Unix socket
	Dial bool             // whether the hypervisor listens at Path and the gateway dials it
	MAC  net.HardwareAddr // 6 bytes, or nil to leave it to the hypervisor
	MTU  int              // 68 to link.MaxMTU bytes, or 0 to leave it to the hypervisor
	Log  *slog.Logger     // may be nil
}

// A NIC is a virtio-net device served over vhost-user. It implements link.Link.
type NIC struct {
	backend *Backend
	offer   Offer
	reader  reader
	writer  writer

	mu     sync.Mutex
	change sync.Cond // signals changes of rings and closed
	rings  []*Ring   // nil while there is no guest
	merge  bool      // whether the driver accepted mergeable receive buffers
	closed bool

	received, sent, dropped, invalid atomic.Uint64
}

var _ link.Link = (*NIC)(nil)

// newNIC returns a NIC that is not yet attached to a Backend.
func newNIC() *NIC {
	n := &NIC{offer: Offer{
		Name:     "virtio-net",
		Queues:   []Direction{receiveQueue: ToGuest, transmitQueue: FromGuest},
		Features: virtio.FeatureMergeable,
	}}
	n.change.L = &n.mu
	n.reader.take = n.reader.takeAll
	n.writer.give = n.writer.giveAll
	n.writer.header[headerBuffers] = 1 // num_buffers is 1 if buffers are not merged (section 5.1.6.4.1).
	return n
}

// OpenNIC validates c and starts serving a NIC. It can also return the errors of Open.
func OpenNIC(c NICConfig) (*NIC, error) {
	n := newNIC()
	space := make([]byte, configLen)
	if c.MAC != nil {
		if len(c.MAC) != 6 || c.MAC[0]&1 != 0 {
			return nil, fmt.Errorf("NIC: %v is not a unicast Ethernet address", c.MAC)
		}
		copy(space[configMAC:], c.MAC)
		n.offer.Features |= featureMAC
		n.offer.Config = space
	}
	if c.MTU != 0 {
		if c.MTU < minMTU || c.MTU > link.MaxMTU {
			return nil, fmt.Errorf("NIC: MTU %d is outside the range %d to %d", c.MTU, minMTU, link.MaxMTU)
		}
		binary.LittleEndian.PutUint16(space[configMTU:], uint16(c.MTU))
		n.offer.Features |= featureMTU
		n.offer.Config = space
		n.offer.MTU = c.MTU
	}
	var err error
	n.backend, err = Open(Config{Path: c.Path, Dial: c.Dial, Log: c.Log}, (*nicDevice)(n))
	if err != nil {
		return nil, err
	}
	return n, nil
}

// A nicDevice implements Device for a NIC, which keeps those methods out of the NIC's API.
type nicDevice NIC

func (n *nicDevice) Offer() Offer { return n.offer }

func (n *nicDevice) Start(rings []*Ring, features uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rings = rings
	n.merge = features&virtio.FeatureMergeable != 0
	n.change.Broadcast()
}

func (n *nicDevice) Stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rings = nil
}

// ring returns one of the current guest's rings. If there is no guest, it blocks if wait is set, and otherwise
// returns nil. It returns os.ErrClosed after Close.
func (n *NIC) ring(number int, wait bool) (r *Ring, merge bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for wait && n.rings == nil && !n.closed {
		n.change.Wait()
	}
	switch {
	case n.closed:
		return nil, false, os.ErrClosed
	case n.rings == nil:
		return nil, false, nil
	}
	return n.rings[number], n.merge, nil
}

// dropRings forgets the current rings if the stopped ring is among them. This keeps Read and Write from spinning
// until Stop is called.
func (n *NIC) dropRings(ring *Ring) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains(n.rings, ring) {
		n.rings = nil
	}
}

// Read implements link.Link.
func (n *NIC) Read(bufs [][]byte, sizes []int) (int, error) {
	for {
		ring, _, err := n.ring(transmitQueue, true)
		if err != nil {
			return 0, err
		}
		r := &n.reader
		r.bufs = bufs
		r.sizes = sizes
		r.n = 0
		r.invalid = 0
		err = ring.Do(r.take)
		r.bufs = nil
		r.sizes = nil
		n.received.Add(uint64(r.n))
		n.invalid.Add(uint64(r.invalid))
		if r.n > 0 {
			return r.n, nil // Frames read before a guest error are still valid.
		}
		if r.invalid == 0 && !errors.Is(err, ErrStopped) {
			err = ring.Wait()
		}
		if errors.Is(err, ErrStopped) {
			n.dropRings(ring)
		}
	}
}

// A reader holds the arguments and results of one Read. It lives in the NIC so that the callback for Ring.Do is
// allocated only once.
type reader struct {
	bufs       [][]byte
	sizes      []int
	n, invalid int
	header     [virtio.NetHeaderLen]byte
	take       func(*virtio.Queue) error // the method value of takeAll
}

// takeAll copies frames from q until it is empty or the batch is full. Invalid frames count towards the batch.
func (r *reader) takeAll(q *virtio.Queue) error {
	q.Disarm()
	for r.n+r.invalid < len(r.bufs) {
		size, ok, err := q.Take(r.header[:], r.bufs[r.n])
		if err != nil || !ok {
			return err
		}
		frame := size - len(r.header)
		if frame < link.MinFrame || frame > link.MaxFrame ||
			r.header[headerFlags]&flagNeedsPartial != 0 || r.header[headerGSO] != 0 {
			r.invalid++
			continue
		}
		r.sizes[r.n] = frame
		r.n++
	}
	return nil
}

// Write implements link.Link. It drops a frame that does not fit the driver's next buffer or, with mergeable
// buffers, a whole ring of them.
func (n *NIC) Write(frames [][]byte) error {
send:
	for len(frames) > 0 {
		ring, merge, err := n.ring(receiveQueue, false)
		if err != nil {
			return err
		}
		if ring == nil {
			break
		}
		w := &n.writer
		w.frames = frames[:min(len(frames), batchSize)]
		w.merge = merge
		w.n = 0
		w.unfit = 0
		err = ring.Do(w.give)
		w.frames = nil
		frames = frames[w.n:]
		n.sent.Add(uint64(w.n - w.unfit))
		n.dropped.Add(uint64(w.unfit))
		if err == nil && w.n == 0 {
			err = ring.Wait()
		}
		switch {
		case errors.Is(err, ErrStopped):
			n.dropRings(ring)
		case err != nil:
			break send
		}
	}
	n.dropped.Add(uint64(len(frames)))
	return nil
}

// A writer holds the arguments and results of one Write, so that the callback for Ring.Do is allocated only once.
type writer struct {
	frames   [][]byte
	merge    bool
	n, unfit int
	header   [virtio.NetHeaderLen]byte
	give     func(*virtio.Queue) error // the method value of giveAll
}

// giveAll copies frames into the guest's receive buffers until either runs out.
func (w *writer) giveAll(q *virtio.Queue) error {
	q.Disarm()
	for _, frame := range w.frames {
		ok, err := w.giveOne(q, frame)
		if err != nil || !ok {
			return err
		}
		w.n++
	}
	return nil
}

// giveOne copies one frame to the guest, or counts it in w.unfit if it can never fit. ok is false if the guest has
// no buffer yet.
func (w *writer) giveOne(q *virtio.Queue, frame []byte) (ok bool, err error) {
	switch {
	case len(frame) < link.MinFrame || len(frame) > link.MaxFrame:
		err = virtio.ErrRoom
	case w.merge:
		ok, err = q.GiveMerged(&w.header, frame)
	default:
		ok, err = q.Give(w.header[:], frame)
	}
	if errors.Is(err, virtio.ErrRoom) {
		w.unfit++
		return true, nil
	}
	return ok, err
}

// BatchSize implements link.Link.
func (n *NIC) BatchSize() int { return batchSize }

// Status implements link.Link.
func (n *NIC) Status() link.Status {
	s := n.backend.Status()
	s.Received = n.received.Load()
	s.Sent = n.sent.Load()
	s.Dropped = n.dropped.Load()
	s.Invalid = n.invalid.Load()
	return s
}

// Close implements link.Link.
func (n *NIC) Close() error {
	n.mu.Lock()
	n.closed = true
	n.change.Broadcast()
	n.mu.Unlock()
	return n.backend.Close()
}
