package virtio

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// These are the feature bits that affect rings (virtio 1.2 chapter 6), and the virtio-net bit that lets a frame
// span several buffers (section 5.1.3).
const (
	FeatureMergeable  = 1 << 15 // VIRTIO_NET_F_MRG_RXBUF: GiveMerged may be used
	FeatureIndirect   = 1 << 28 // a descriptor may point to a separate descriptor table
	FeatureEventIndex = 1 << 29 // each side names the index at which it wants to be notified
	FeatureVersion1   = 1 << 32 // VIRTIO_F_VERSION_1: the driver supports virtio 1.0
	FeatureAccess     = 1 << 33 // VIRTIO_F_ACCESS_PLATFORM: addresses may be behind an IOMMU
	FeaturePacked     = 1 << 34 // VIRTIO_F_RING_PACKED

	// FeaturesOfRings holds the ring features that a device should offer.
	FeaturesOfRings = FeatureIndirect | FeatureEventIndex | FeatureVersion1
)

// MaxSize is the largest ring size (virtio 1.2 section 2.7). It is the highest power of two for which 16-bit
// indexes can distinguish a full ring from an empty one.
const MaxSize = 32768

// NetHeaderLen is the size in bytes of struct virtio_net_hdr, whose last field is num_buffers (virtio 1.2 section
// 5.1.6).
const NetHeaderLen = 12

// These offsets and sizes in bytes describe the available and used rings (virtio 1.2 sections 2.7.6 and 2.7.8).
// Each ring has 16-bit flags, a 16-bit index, its elements, and finally the event index at which its writer wants
// to be notified.
const (
	ringIndex = 2
	ringStart = 4
	availElem = 2
	usedElem  = 8
	ringEvent = 2
)

const (
	availNoInterrupt = 1 // VIRTQ_AVAIL_F_NO_INTERRUPT
	usedNoNotify     = 1 // VIRTQ_USED_F_NO_NOTIFY
)

// ErrRoom reports that a message does not fit the driver's buffers. The Queue remains usable, and the caller may
// drop the message.
var ErrRoom = errors.New("virtio: message does not fit into the driver's buffers")

// These errors report an invalid ring, which is the guest's fault. Every error from a Queue except ErrRoom is or
// wraps one of them.
var (
	ErrRing       = errors.New("virtio: not a split ring")
	ErrAddress    = errors.New("virtio: address outside the guest's memory")
	ErrIndex      = errors.New("virtio: index of the available ring out of range")
	ErrDescriptor = errors.New("virtio: descriptor outside its table")
	ErrIndirect   = errors.New("virtio: indirect descriptor out of place")
	ErrChain      = errors.New("virtio: chain of descriptors longer than the ring")
	ErrDirection  = errors.New("virtio: buffer has the wrong direction")
	ErrLength     = errors.New("virtio: length of a buffer out of range")
)

// A QueueConfig gives the size and location of a ring.
type QueueConfig struct {
	Size     int    // the number of descriptors: a power of two, at most MaxSize
	Desc     uint64 // the guest address of the descriptor table, a multiple of 16
	Avail    uint64 // the guest address of the available ring, a multiple of 2
	Used     uint64 // the guest address of the used ring, a multiple of 4
	Features uint64 // the negotiated features; those that do not affect rings are ignored
}

// A Queue is the device side of one split virtqueue. A device uses it in one direction, either with Take or with
// Give, and from one goroutine at a time. Buffers are completed in the order in which the driver made them
// available. Any error other than ErrRoom is permanent, and all later calls return it.
type Queue struct {
	memory   *Memory
	features uint64
	size     uint16
	// These slices of guest memory cover exactly the ring's three parts.
	desc, avail, used []byte

	next        uint16 // the index of the next chain, in both the available and the used ring
	seen        uint16 // the available index as last loaded
	published   uint16 // the used index that the driver sees
	flags       uint16 // the used ring's flags
	drained     bool   // whether the last call ran out of available chains
	interrupted bool   // whether Publish has ever requested an interrupt
	fault       error
	entry       [descLen]byte      // scratch space for a descriptor from an indirect table
	header      [NetHeaderLen]byte // scratch space for GiveMerged
}

// NewQueue returns the device side of a ring. The Queue starts at the used index in guest memory. Buffers are
// completed in order, so exactly those before that index are complete. A device that restarts after a crash thus
// resumes where it stopped, without needing vhost-user's SET_VRING_BASE. It cannot know which interrupts the
// driver has received, so the first Publish with completed buffers always requests one.
//
// The error wraps ErrRing if the configuration is not supported, or ErrAddress if a part of the ring lies outside
// the memory.
func NewQueue(m *Memory, c QueueConfig) (*Queue, error) {
	if err := c.check(binary.NativeEndian); err != nil {
		return nil, err
	}
	q := &Queue{memory: m, features: c.Features, size: uint16(c.Size)}
	var err error
	if q.desc, err = m.part(c.Desc, descLen*c.Size); err != nil {
		return nil, err
	}
	if q.avail, err = m.part(c.Avail, ringStart+availElem*c.Size+ringEvent); err != nil {
		return nil, err
	}
	if q.used, err = m.part(c.Used, ringStart+usedElem*c.Size+ringEvent); err != nil {
		return nil, err
	}
	q.next = uint16(load32(q.used) >> 16)
	q.seen = q.next
	q.published = q.next
	return q, nil
}

// check validates the configuration for a host with the given byte order.
func (c QueueConfig) check(host binary.ByteOrder) error {
	switch {
	case host.Uint16([]byte{1, 0}) != 1:
		return fmt.Errorf("%w: rings are little-endian and this host is not", ErrRing)
	case c.Features&FeaturePacked != 0:
		return fmt.Errorf("%w: VIRTIO_F_RING_PACKED is not supported", ErrRing)
	case c.Features&FeatureAccess != 0:
		return fmt.Errorf("%w: VIRTIO_F_ACCESS_PLATFORM is not supported", ErrRing)
	case c.Size < 1 || c.Size > MaxSize || c.Size&(c.Size-1) != 0:
		return fmt.Errorf("%w: size %d is not a power of two up to %d", ErrRing, c.Size, MaxSize)
	case c.Desc%16 != 0 || c.Avail%2 != 0 || c.Used%4 != 0:
		return fmt.Errorf("%w: at %#x, %#x and %#x, not aligned to 16, 2 and 4 bytes", ErrRing, c.Desc, c.Avail, c.Used)
	}
	return nil
}

// Base returns the index of the next chain, which is the reply to vhost-user's GET_VRING_BASE.
func (q *Queue) Base() uint16 { return q.next }

// fail makes err the Queue's permanent error, and returns it.
func (q *Queue) fail(err error) error {
	q.fault = err
	q.drained = false
	return err
}

// ready reports whether the driver has made the chain at index available. index is q.next or later.
func (q *Queue) ready(index uint16) (bool, error) {
	if q.fault != nil {
		return false, q.fault
	}
	if index == q.seen {
		q.seen = load16(q.avail, ringIndex)
		// At most size buffers can be outstanding, since the driver gets none back before they are published. The
		// driver also must not move its index backwards (section 2.7.6.1).
		if n := q.seen - q.published; n > q.size || n < index-q.published {
			return false, q.fail(fmt.Errorf("%w: index %d after %d, published %d",
				ErrIndex, q.seen, index, q.published))
		}
	}
	q.drained = index == q.seen
	return !q.drained, nil
}

// head returns the number of the first descriptor of the chain at index.
func (q *Queue) head(index uint16) uint16 {
	return load16(q.avail, ringStart+availElem*int(index&(q.size-1)))
}

// finish adds the next chain to the used ring, with n as the number of bytes written.
func (q *Queue) finish(head uint16, n uint32) {
	b := q.used[ringStart+usedElem*int(q.next&(q.size-1)):]
	binary.LittleEndian.PutUint32(b, uint32(head))
	binary.LittleEndian.PutUint32(b[4:], n)
	q.next++
}

// Publish makes the buffers completed since the last Publish visible to the driver, and reports whether the driver
// wants an interrupt. Call it once per batch, and before waiting.
func (q *Queue) Publish() (interrupt bool) {
	if q.next == q.published {
		return false
	}
	n := q.next - q.published
	q.published = q.next
	q.storeUsed()
	// The driver first stores its notification request and then reads the used index, and we do the reverse. At
	// least one side therefore sees the other's update, and no wake-up is lost.
	first := !q.interrupted
	q.interrupted = true
	if q.features&FeatureEventIndex == 0 {
		return first || load16(q.avail, 0)&availNoInterrupt == 0
	}
	event := load16(q.avail, len(q.avail)-ringEvent)
	return first || q.next-event-1 < n // As vring_need_event: event is among the indexes just published.
}

// storeUsed stores the used ring's flags and index. They share one word, which only the device writes.
func (q *Queue) storeUsed() { store32(q.used, uint32(q.flags)|uint32(q.published)<<16) }

// Arm asks the driver for a kick when it adds buffers. Call it after Publish, once Take, Room or Give has run out
// of buffers. Wait for the kick only if more is false. If it is true, buffers have arrived in the meantime,
// possibly without a kick.
func (q *Queue) Arm() (more bool) {
	if q.features&FeatureEventIndex != 0 {
		store16(q.used, len(q.used)-ringEvent, q.seen)
	} else {
		q.flags = 0
		q.storeUsed()
	}
	return !q.drained || load16(q.avail, ringIndex) != q.seen
}

// Disarm tells the driver that it need not kick, typically while the device is processing the queue. The driver
// may kick anyway. With FeatureEventIndex, Disarm does nothing, because the driver kicks only once per Arm.
func (q *Queue) Disarm() {
	if q.features&FeatureEventIndex == 0 {
		q.flags = usedNoNotify
		q.storeUsed()
	}
}
