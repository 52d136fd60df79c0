//go:build linux

package vhostuser

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"sheaf/netstack/virtio"
)

// vring returns the ring with the given index, which comes from the front end and may be out of range.
func (f *session) vring(index uint32) (*vring, error) {
	if index >= uint32(len(f.rings)) {
		return nil, fmt.Errorf("ring %d of %d: several queues for a direction are not offered", index, len(f.rings))
	}
	return &f.rings[index], nil
}

// setMemory handles SET_MEM_TABLE. Running rings switch to the new mapping.
func (f *session) setMemory(m *message) error {
	regions, err := parseTable(m.payload)
	if err != nil {
		return err
	}
	if len(regions) != len(m.fds) {
		return fmt.Errorf("%d regions with %d files: each must be shared", len(regions), len(m.fds))
	}
	mapped, err := mapMemory(regions, m.fds)
	m.close() // The mappings outlive the file descriptors.
	if err != nil {
		return err
	}
	old := f.memory
	f.memory = mapped
	defer old.unmap()
	if !f.running {
		return nil
	}
	queues := make([]*virtio.Queue, len(f.rings))
	for i := range f.rings {
		if queues[i], err = f.queue(&f.rings[i]); err != nil {
			f.down() // Stop the rings before the old memory is unmapped.
			return fmt.Errorf("running ring %d: %w", i, err)
		}
	}
	for i := range f.rings {
		f.rings[i].ring.move(queues[i], mapped)
	}
	return nil
}

// queue returns the device side of ring v, positioned at the index of the guest's used ring.
func (f *session) queue(v *vring) (q *virtio.Queue, err error) {
	// These are the element sizes. The available and used rings each have 6 more bytes (virtio 1.2 section 2.7).
	const (
		descLen  = 16
		availLen = 2
		usedLen  = 8
	)
	c := virtio.QueueConfig{Size: v.size, Features: f.features}
	for _, part := range []struct {
		guest *uint64
		user  uint64
		n     int
	}{
		{&c.Desc, v.address.desc, descLen * v.size},
		{&c.Avail, v.address.avail, 6 + availLen*v.size},
		{&c.Used, v.address.used, 6 + usedLen*v.size},
	} {
		if *part.guest, err = f.memory.table.UserToGuest(part.user, uint64(part.n)); err != nil {
			return nil, err
		}
	}
	return f.memory.newQueue(c)
}

// setState handles SET_VRING_NUM, SET_VRING_BASE and SET_VRING_ENABLE.
func (f *session) setState(m *message) error {
	index, n, err := parseState(m.payload)
	if err != nil {
		return err
	}
	v, err := f.vring(index)
	switch {
	case err != nil:
		return err
	case m.request == setVringEnable:
		return f.enable(v, n)
	case v.ring != nil:
		return fmt.Errorf("ring %d is running", index)
	case m.request == setVringBase && n > 0xffff:
		return fmt.Errorf("ring %d: %#x is not a valid split ring index", index, n)
	case m.request == setVringBase:
		v.base = uint16(n)
	case n > virtio.MaxSize || bits.OnesCount32(n) != 1:
		return fmt.Errorf("ring %d: %d is not a valid ring size", index, n)
	default:
		v.size = int(n)
	}
	return nil
}

// enable handles SET_VRING_ENABLE. The ring need not be set up yet, because QEMU sends this request right after
// feature negotiation.
func (f *session) enable(v *vring, n uint32) error {
	if n > 1 {
		return fmt.Errorf("value %d is neither 0 nor 1", n)
	}
	v.enabled = n == 1
	f.applyEnabled()
	return nil
}

// enabled reports whether ring v is enabled. Without protocol features, all rings always are.
func (f *session) enabled(v *vring) bool { return v.enabled || f.features&featureProtocol == 0 }

// applyEnabled passes the enabled flags on to the running rings, and reports the device as up if all are set.
func (f *session) applyEnabled() {
	if !f.running {
		return
	}
	all := true
	for i := range f.rings {
		on := f.enabled(&f.rings[i])
		f.rings[i].ring.enable(on)
		all = all && on
	}
	f.events.up(all)
}

func (f *session) setAddress(payload []byte) error {
	a, err := parseRingAddress(payload)
	if err != nil {
		return err
	}
	v, err := f.vring(a.index)
	switch {
	case err != nil:
		return err
	case a.flags != 0:
		return fmt.Errorf("ring %d: flags %#x: logging is not offered", a.index, a.flags)
	case v.ring != nil && a != v.address:
		return fmt.Errorf("ring %d is running", a.index)
	}
	v.address = a
	v.addressed = true
	return nil
}

// setEvent handles SET_VRING_KICK, SET_VRING_CALL and SET_VRING_ERR.
func (f *session) setEvent(m *message) error {
	index, none, err := parseRingFD(m.payload)
	if err != nil {
		return err
	}
	v, err := f.vring(index)
	if err != nil {
		return err
	}
	if none && m.request == setVringKick {
		return fmt.Errorf("ring %d: no eventfd was given, and polling is not offered", index)
	}
	var e *event
	if !none {
		fd, err := m.take()
		if err != nil {
			return err
		}
		if e, err = newEvent(fd); err != nil {
			return fmt.Errorf("ring %d: %w", index, err)
		}
	}
	slot := map[request]**event{setVringKick: &v.kick, setVringCall: &v.call, setVringErr: &v.err}[m.request]
	old := *slot
	*slot = e
	if v.ring != nil && m.request != setVringErr {
		v.ring.rewire(v.kick, v.call)
	}
	old.close()
	return nil
}

// getBase handles GET_VRING_BASE. It stops the ring, and with it the whole device, and returns the ring's next
// index.
func (f *session) getBase(payload []byte) ([]byte, error) {
	index, _, err := parseState(payload)
	if err != nil {
		return nil, err
	}
	v, err := f.vring(index)
	if err != nil {
		return nil, err
	}
	f.pauseDevice()
	f.events.up(false)
	v.stop()
	return appendState(nil, index, uint32(v.base)), nil
}

// stop closes the kick and call eventfds, which the front end sends again when it restarts the ring, and clears
// the error state.
func (v *vring) stop() {
	v.kick.close()
	v.call.close()
	v.kick = nil
	v.call = nil
	v.broken = false
}

// stopAll handles RESET_OWNER, which Cloud Hypervisor uses to reset a device.
func (f *session) stopAll() {
	f.down()
	for i := range f.rings {
		f.rings[i].stop()
	}
}

// startIfReady starts the device once the memory and all rings are set up.
func (f *session) startIfReady() {
	if f.running || f.memory == nil {
		return
	}
	for i := range f.rings {
		if v := &f.rings[i]; v.size == 0 || !v.addressed || v.kick == nil || v.broken {
			return
		}
	}
	if err := f.startDevice(); err != nil {
		f.failDevice(err)
	}
}

// startDevice creates the rings and starts the device. An error means that the guest's setup is invalid.
func (f *session) startDevice() error {
	if f.features&virtio.FeatureVersion1 == 0 {
		return errors.New("its driver predates virtio 1.0")
	}
	rings := make([]*Ring, len(f.rings))
	positions := make([]uint16, len(f.rings))
	for i := range f.rings {
		v := &f.rings[i]
		q, err := f.queue(v)
		if err != nil {
			return fmt.Errorf("ring %d: %w", i, err)
		}
		rings[i] = &Ring{
			direction: f.offer.Queues[i],
			queue:     q,
			memory:    f.memory,
			kick:      v.kick,
			call:      v.call,
			enabled:   f.enabled(v),
		}
		rings[i].failed = f.failed(i, rings[i])
		rings[i].lossless = f.offer.Resume != nil
		positions[i] = q.Base()
	}
	for i, r := range rings {
		f.rings[i].ring = r
		r.rewire(r.kick, r.call) // Interrupt the guest, in case a previous back end completed buffers without doing so.
	}
	f.running = true
	// The rings of a driver that has been reset start at zero.
	if f.pausedAt != nil && slices.Equal(positions, f.pausedAt) && slices.Max(positions) > 0 {
		f.pausedAt = nil
		f.offer.Resume(rings)
	} else {
		f.endPause()
		f.device.Start(rings, f.features)
	}
	f.applyEnabled()
	return nil
}

// A ringFault is a guest error that was detected in one ring.
type ringFault struct {
	number int
	ring   *Ring
	err    error
}

// failed returns the callback through which a ring reports a guest error. The callback drops the error if one is
// already pending, since the first one stops all rings.
func (f *session) failed(number int, ring *Ring) func(error) {
	return func(err error) {
		select {
		case f.faults <- ringFault{number, ring, err}:
		default:
		}
	}
}

// pauseDevice stops the rings, if they are running. It also stops a device that cannot resume.
func (f *session) pauseDevice() {
	if !f.running {
		return
	}
	f.running = false
	canResume := f.offer.Resume != nil
	f.pausedAt = make([]uint16, len(f.rings))
	for i := range f.rings {
		v := &f.rings[i]
		base, hasFailed := v.ring.stop()
		v.base = base
		v.ring = nil
		f.pausedAt[i] = base
		canResume = canResume && !hasFailed
	}
	if !canResume {
		f.endPause()
	}
}

// endPause stops the device if it is paused.
func (f *session) endPause() {
	if f.pausedAt != nil {
		f.pausedAt = nil
		f.device.Stop()
	}
}

// stopDevice stops the rings and the device, if it is running or paused.
func (f *session) stopDevice() {
	f.pauseDevice()
	f.endPause()
}

// down stops the device and reports it as down.
func (f *session) down() {
	f.stopDevice()
	f.events.up(false)
}

// failDevice stops the device after a guest error, and signals the error eventfds. The device stays down until the
// front end has restarted all rings.
func (f *session) failDevice(err error) {
	f.stopDevice()
	for i := range f.rings {
		f.rings[i].broken = true
		if e := f.rings[i].err; e != nil {
			e.signal()
		}
	}
	f.events.fault(fmt.Errorf("the guest: %w", err))
}

// watch handles guest errors from the rings until f.faults is closed.
func (f *session) watch() {
	for fault := range f.faults {
		f.mu.Lock()
		if f.rings[fault.number].ring == fault.ring { // Ignore a ring that has been stopped in the meantime.
			f.failDevice(fmt.Errorf("ring %d: %w", fault.number, fault.err))
		}
		f.mu.Unlock()
	}
}

// close releases the session's resources. The caller closes the connection and reports the device as down. The
// rings are stopped before f.faults is closed, so that none can send on it afterwards.
func (f *session) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopDevice()
	for i := range f.rings {
		v := &f.rings[i]
		v.stop()
		v.err.close()
		v.err = nil
	}
	f.memory.unmap()
	f.memory = nil
	close(f.faults)
}
