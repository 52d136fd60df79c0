package virtio

import (
	"encoding/binary"
	"fmt"
)

// numBuffers is the offset of num_buffers in the virtio-net header.
const numBuffers = NetHeaderLen - 2

// bytes holds the parts of a message's header and payload that remain to be copied.
type bytes struct{ header, payload []byte }

func (b *bytes) len() int { return len(b.header) + len(b.payload) }

// cut consumes and returns up to n bytes of the header or, once that is empty, of the payload.
func (b *bytes) cut(n uint64) (p []byte) {
	from := &b.header
	if len(b.header) == 0 {
		from = &b.payload
	}
	k := min(n, uint64(len(*from)))
	p = (*from)[:k]
	*from = (*from)[k:]
	return p
}

// Take copies the next chain of device-readable buffers into header and then payload, and completes the chain. n
// is the chain's full length. If it exceeds len(header)+len(payload), the excess is discarded. If it is shorter,
// the remaining bytes of header and payload are unchanged. ok is false if no chain is available.
func (q *Queue) Take(header, payload []byte) (n int, ok bool, err error) {
	if ok, err := q.ready(q.next); !ok {
		return 0, false, err
	}
	head := q.head(q.next)
	c := q.chain(head, 0)
	to := bytes{header, payload}
	for {
		d, ok, err := c.step()
		if ok {
			err = q.take(d, &to)
		}
		if err != nil {
			return 0, false, q.fail(err)
		}
		if !ok {
			q.finish(head, 0)
			return int(c.total), true, nil
		}
	}
}

// take copies as much of buffer d as fits into to, and checks that the rest is mapped.
func (q *Queue) take(d descriptor, to *bytes) error {
	for to.len() > 0 && d.len > 0 {
		p := to.cut(uint64(d.len))
		if err := q.memory.read(p, d.addr); err != nil {
			return err
		}
		d.addr += uint64(len(p))
		d.len -= uint32(len(p))
	}
	return q.memory.check(d.addr, uint64(d.len))
}

// Room returns the capacity in bytes of the next chain of device-writable buffers. ok is false if no chain is
// available.
func (q *Queue) Room() (n int, ok bool, err error) { return q.room(q.next) }

// room is like Room for the chain at index.
func (q *Queue) room(index uint16) (n int, ok bool, err error) {
	if ok, err := q.ready(index); !ok {
		return 0, false, err
	}
	c := q.chain(q.head(index), descWrite)
	for {
		d, ok, err := c.step()
		if ok {
			err = q.memory.check(d.addr, uint64(d.len))
		}
		if err != nil {
			return 0, false, q.fail(err)
		}
		if !ok {
			return int(c.total), true, nil
		}
	}
}

// Give copies header and payload into the next chain of device-writable buffers, and completes the chain. ok is
// false if no chain is available. If the chain is too small, Give leaves it in place and returns ErrRoom. Use Room
// to check beforehand.
func (q *Queue) Give(header, payload []byte) (ok bool, err error) {
	n, ok, err := q.fit(len(header)+len(payload), 1)
	if !ok {
		return false, err
	}
	return q.fill(bytes{header, payload}, n)
}

// GiveMerged copies a virtio-net header and a frame into as many chains of device-writable buffers as they need.
// It sets num_buffers in the copy of the header to that number (virtio 1.2 section 5.1.6.4.1). If too few chains
// are available yet, it copies nothing and ok is false. If even a full ring is too small, it returns ErrRoom.
func (q *Queue) GiveMerged(header *[NetHeaderLen]byte, frame []byte) (ok bool, err error) {
	n, ok, err := q.fit(NetHeaderLen+len(frame), q.size)
	if !ok {
		return false, err
	}
	q.header = *header
	binary.LittleEndian.PutUint16(q.header[numBuffers:], n)
	return q.fill(bytes{q.header[:], frame}, n)
}

// fit returns how many chains, at least one, are required for need bytes. ok is false if they are not all
// available yet. It returns ErrRoom if the limit of most chains is not enough.
func (q *Queue) fit(need int, most uint16) (n uint16, ok bool, err error) {
	for n == 0 || need > 0 {
		if n == most {
			return 0, false, ErrRoom
		}
		room, ok, err := q.room(q.next + n)
		if !ok {
			return 0, false, err
		}
		need -= room
		n++
	}
	return n, true, nil
}

// fill copies a message into the next n chains and completes them. It fails if the guest has shrunk them since fit
// measured them.
func (q *Queue) fill(from bytes, n uint16) (ok bool, err error) {
	for ; n > 0; n-- {
		head := q.head(q.next)
		before := from.len()
		if err := q.fillChain(head, &from); err != nil {
			return false, q.fail(err)
		}
		q.finish(head, uint32(before-from.len()))
	}
	if from.len() > 0 {
		return false, q.fail(fmt.Errorf("%w: the buffers shrank by %d", ErrLength, from.len()))
	}
	return true, nil
}

// fillChain copies as much of from as fits into the chain that starts at head.
func (q *Queue) fillChain(head uint16, from *bytes) error {
	c := q.chain(head, descWrite)
	for from.len() > 0 {
		d, ok, err := c.step()
		if !ok {
			return err
		}
		for from.len() > 0 && d.len > 0 {
			p := from.cut(uint64(d.len))
			if err := q.memory.write(d.addr, p); err != nil {
				return err
			}
			d.addr += uint64(len(p))
			d.len -= uint32(len(p))
		}
	}
	return nil
}
