//go:build linux

package tun

import (
	"errors"
	"fmt"

	"sheaf/internal/base/supersegment"
)

// ReadWhole is like Read, but does not split a plain TCP super-segment for which wanted reports true. Such a
// super-segment follows the n packets and ends the batch. It is borrowed until the next read. Without one, whole is zero.
func (t *Interface) ReadWhole(
	bufs [][]byte, sizes []int, wanted func(supersegment.Packet) bool,
) (n int, whole supersegment.Packet, err error) {
	t.reading.Lock()
	defer t.reading.Unlock()

	n, whole, err = t.reader.read(bufs, sizes, wanted)
	if err != nil {
		return 0, whole, t.ended(err)
	}
	return n, whole, nil
}

// WriteWhole is like Write for the segments of a plain super-segment, which the kernel cuts. It needs Config.Offload.
func (t *Interface) WriteWhole(p supersegment.Packet) error {
	if !t.offload {
		return fmt.Errorf("TUN interface %s: super-segment without offloads: %w", t.name, errors.ErrUnsupported)
	}

	writer := <-t.writers
	defer func() { t.writers <- writer }()

	segments := uint64(p.Count().Packets)
	t.joined.Add(segments)
	err := writer.writeWhole(p)
	switch {
	case err == nil:
		return nil
	case t.hasEnded(err):
		return t.ended(err)
	}

	t.refused.Add(segments)
	return fmt.Errorf("TUN interface %s: %d segments in %d bytes: %w", t.name, segments, len(p.Bytes()), err)
}
