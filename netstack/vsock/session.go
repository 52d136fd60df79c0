//go:build linux && !slim

package vsock

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"sheaf/netstack/vhostuser"
	"sheaf/netstack/virtio"
)

// These are the queues of a socket device that the back end serves (virtio 1.2 section 5.10.2). The front end
// handles queue 2, the event queue.
const (
	receiveQueue  = 0
	transmitQueue = 1
)

// burst is the most packets transferred under one lock and with one interrupt. As for a NIC, that is about 20 us
// of work.
const burst = 64

// These driver errors stop the device: a receive buffer without room for a header and one byte, and a packet that
// is shorter than its header claims.
var (
	errSmall     = errors.New("vsock: receive buffer is too small for a packet")
	errMalformed = errors.New("vsock: packet is shorter than its header declares")
)

// A session serves a guest's driver from Device.Start to Device.Stop. It runs two goroutines, receiveLoop and
// sendLoop.
//
// The lock order is ring, port, Host, listener.
type session struct {
	port *port

	// port.mu guards the fields below.
	rx, tx   *vhostuser.Ring // A loop ends when its ring has been replaced.
	table    *table
	ended    bool
	sendable sync.Cond   // signalled when the table has a packet to send or the session ends
	room     sync.Cond   // signalled when the table is no longer full or the session ends
	timer    *time.Timer // fires at the earliest close timeout; nil if none is pending
}

// newSession creates a session and starts its goroutines. The caller must hold p.mu.
func newSession(p *port, rings []*vhostuser.Ring) *session {
	s := &session{port: p, table: newTable(p.cid, &p.count)}
	s.sendable.L = &p.mu
	s.room.L = &p.mu
	s.serve(rings)
	return s
}

// serve starts the goroutines for new rings, and ends those of the old ones. The caller must hold port.mu.
func (s *session) serve(rings []*vhostuser.Ring) {
	s.rx = rings[receiveQueue]
	s.tx = rings[transmitQueue]
	s.sendable.Broadcast()
	s.room.Broadcast()
	s.port.running.Go(func() { s.receiveLoop(rings[transmitQueue]) })
	s.port.running.Go(func() { s.sendLoop(rings[receiveQueue]) })
}

// end stops the session and fails all its streams without sending resets to the guest. The caller must hold
// port.mu.
func (s *session) end() {
	s.ended = true
	for _, st := range s.table.clear() {
		st.changed.Broadcast()
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	s.sendable.Broadcast()
	s.room.Broadcast()
}

// receiveLoop reads packets from the driver until the ring stops.
func (s *session) receiveLoop(tx *vhostuser.Ring) {
	var buf struct {
		header  [headerLen]byte
		payload [window]byte
	}
	for {
		empty := false
		err := tx.Do(func(q *virtio.Queue) (err error) {
			empty, err = s.take(q, &buf.header, buf.payload[:])
			return err
		})
		if err == vhostuser.ErrDisabled || (err == nil && empty) {
			err = tx.Wait()
		}
		if err != nil || !s.awaitRoom(tx) {
			return
		}
	}
}

// take passes up to burst packets from q to the table, and stops early if the table is full. empty reports that q
// ran out of packets.
func (s *session) take(q *virtio.Queue, header *[headerLen]byte, payload []byte) (empty bool, err error) {
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	defer s.wakeSender()
	for range burst {
		if s.ended || s.table.full() {
			return false, nil
		}
		n, ok, err := q.Take(header[:], payload)
		if !ok || err != nil {
			return true, err
		}
		if n < headerLen {
			return false, fmt.Errorf("%w: %d bytes", errMalformed, n)
		}
		h := parseHeader(header)
		if uint64(h.length) > uint64(n-headerLen) {
			return false, fmt.Errorf("%w: %d bytes, and a payload of %d", errMalformed, n, h.length)
		}
		st := s.table.receive(&h, payload[:min(int(h.length), len(payload))])
		if st == nil {
			continue
		}
		if st.phase == offered && !s.port.host.admit(s, st) {
			s.table.refuse(st)
		}
		st.changed.Broadcast()
	}
	return false, nil
}

// awaitRoom waits until the table is not full or tx is replaced. It returns false if the session has ended.
func (s *session) awaitRoom(tx *vhostuser.Ring) bool {
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	for s.table.full() && !s.ended && s.tx == tx {
		s.room.Wait()
	}
	return !s.ended
}

// sendLoop writes packets to the driver until the ring stops.
func (s *session) sendLoop(rx *vhostuser.Ring) {
	var header [headerLen]byte
	for s.awaitPacket(rx) {
		full := false
		err := rx.Do(func(q *virtio.Queue) (err error) {
			full, err = s.give(q, &header)
			return err
		})
		if err == vhostuser.ErrDisabled || (err == nil && full) {
			err = rx.Wait()
		}
		if err != nil {
			return
		}
	}
}

// awaitPacket waits until the table has a packet to send or rx is replaced. It returns false if the session has ended.
func (s *session) awaitPacket(rx *vhostuser.Ring) bool {
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	for !s.ended && !s.table.hasPacket() && s.rx == rx {
		s.sendable.Wait()
	}
	return !s.ended
}

// give copies up to burst packets from the table to q. full reports that q ran out of buffers.
func (s *session) give(q *virtio.Queue, head *[headerLen]byte) (full bool, err error) {
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	for range burst {
		if s.ended || !s.table.hasPacket() {
			return false, nil
		}
		room, ok, err := q.Room()
		if !ok || err != nil {
			return true, err
		}
		if room <= headerLen {
			return false, fmt.Errorf("%w: %d bytes", errSmall, room)
		}
		var h header
		payload, st, _ := s.table.next(room-headerLen, &h)
		h.put(head)
		if _, err := q.Give(head[:], payload); err != nil {
			return false, err
		}
		s.room.Signal()
		if st != nil {
			st.changed.Broadcast()
		}
	}
	return false, nil
}

// wakeSender wakes sendLoop if the table has a packet to send. The caller must hold port.mu.
func (s *session) wakeSender() {
	if s.table.hasPacket() {
		s.sendable.Signal()
	}
}

// close closes a conn's stream, and starts the close timer if necessary. The caller must hold port.mu.
func (s *session) close(st *stream, hard bool) {
	s.table.close(st, hard, time.Now())
	if st.phase == closing && s.timer == nil {
		s.timer = time.AfterFunc(closeTimeout, s.expire)
	}
	s.wakeSender()
}

// expire resets the streams whose close has timed out, and restarts the timer.
func (s *session) expire() {
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	if s.ended {
		return
	}
	now := time.Now()
	if next := s.table.expire(now); next.IsZero() {
		s.timer = nil
	} else {
		s.timer.Reset(next.Sub(now))
	}
	s.wakeSender()
}

// configOf returns the device's configuration space, which holds only the guest's CID (section 5.10.4).
func configOf(cid uint32) []byte { return binary.LittleEndian.AppendUint64(nil, uint64(cid)) }
