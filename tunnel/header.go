package tunnel

import (
	"encoding/binary"
	"fmt"
	"io"
)

// A header is the first thing that the initiator writes on a lane.
type header struct {
	class    Class
	instance [8]byte
	epoch    uint64
}

const (
	laneVersion = 1             // This is the header's version. Frames have their own.
	headerLen   = 1 + 1 + 8 + 8 // version, class, instance, epoch
)

func appendHeader(dst []byte, h header) []byte {
	dst = append(dst, laneVersion, byte(h.class))
	dst = append(dst, h.instance[:]...)
	return binary.BigEndian.AppendUint64(dst, h.epoch)
}

// readHeader reads exactly one header. For invalid bytes the error matches ErrProtocol.
func readHeader(r io.Reader) (h header, err error) {
	var b [headerLen]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return header{}, err
	}
	if err := checkVersion(b[0]); err != nil {
		return header{}, err
	}

	h.class = Class(b[1])
	if h.class >= NumClasses {
		return header{}, fmt.Errorf("%w: lane of class %d: %w", ErrProtocol, b[1], ReasonProtocol)
	}

	copy(h.instance[:], b[2:])
	h.epoch = binary.BigEndian.Uint64(b[10:])
	return h, nil
}

// checkVersion returns an error that matches ErrProtocol and ReasonVersion unless the peer
// uses the same header format.
func checkVersion(there byte) error {
	if there == laneVersion {
		return nil
	}

	older := "this one"
	if there < laneVersion {
		older = "the other one"
	}
	return fmt.Errorf("%w: %w: lanes of version %d here, %d there; upgrade %s",
		ErrProtocol, ReasonVersion, laneVersion, there, older)
}
