package pcap

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"
)

// The magic numbers, as read in the byte order of the file.
const (
	magicMicro    = 0xa1b2c3d4
	magicNano     = 0xa1b23c4d
	magicModified = 0xa1b2cd34 // A. Kuznetzov's patch to libpcap for Linux
)

// classic reads pcap files (draft-ietf-opsawg-pcap). A file has a 24-byte header, and each record has a 16-byte
// header followed by the captured frame.
type classic struct {
	src       *source
	order     binary.ByteOrder
	link      LinkType
	bound     uint32 // the largest accepted record, in bytes
	headerLen int    // the size of a record header: 16 bytes, or 24 in the modified format
	tick      int64  // nanoseconds per unit of the timestamp's fractional part
	swapLens  bool   // the captured and original lengths may be swapped
}

func newClassic(src *source) (*classic, error) {
	magic, err := src.peek(4)
	if err != nil {
		return nil, readError(src, 0, 0, "the file header", err)
	}

	c := &classic{src: src, headerLen: 16, tick: 1000}
	switch {
	case c.matches(binary.LittleEndian, magic):
	case c.matches(binary.BigEndian, magic):
	default:
		if name := src.archived(); name != "" {
			return nil, &FileError{
				What: "the input is compressed with " + name + "; decompress it first",
				Err:  ErrFormat,
			}
		}
		return nil, &FileError{What: fmt.Sprintf("the input begins with % x", magic), Err: ErrFormat}
	}

	h, err := src.take(24)
	if err != nil {
		return nil, readError(src, 0, 0, "the file header", err)
	}
	major, minor := c.order.Uint16(h[4:]), c.order.Uint16(h[6:])
	if major != 2 {
		return nil, &FileError{What: fmt.Sprintf("version %d.%d of the pcap format is unknown", major, minor)}
	}

	// Up to version 2.3 some programs wrote the two lengths the other way round.
	c.swapLens = minor <= 3
	c.bound = recordBound(c.order.Uint32(h[16:]))

	// The link type is the lower half of this field. The upper half holds flags and the length of the frame check
	// sequence, which is not needed because everything after the IP packet is trimmed.
	c.link = LinkType(c.order.Uint32(h[20:]))
	if !c.link.Supported() {
		return nil, &LinkTypeError{LinkType: c.link}
	}
	return c, nil
}

// matches reports whether magic is a known magic number in the given byte order, and configures c for that format.
func (c *classic) matches(order binary.ByteOrder, magic []byte) bool {
	c.order = order
	switch order.Uint32(magic) {
	case magicMicro:
	case magicNano:
		c.tick = 1
	case magicModified:
		// Interface index, protocol, packet type and padding follow the lengths.
		c.headerLen = 24
	default:
		return false
	}
	return true
}

func (c *classic) next(number int, rec *record) error {
	begin := c.src.off
	h, err := c.src.take(c.headerLen)
	if err != nil {
		if err == io.EOF { // take returns a bare io.EOF only if it read nothing, which is a clean end.
			return err
		}
		return c.cut(number, begin, err)
	}

	sec, frac := c.order.Uint32(h), c.order.Uint32(h[4:])
	capLen := c.order.Uint32(h[8:])
	wireLen := c.order.Uint32(h[12:])
	if c.swapLens && capLen > wireLen {
		capLen, wireLen = wireLen, capLen
	}
	if capLen > c.bound {
		return lengthError(number, begin, capLen, c.bound)
	}

	rec.time = time.Unix(int64(sec), int64(frac)*c.tick).UTC()
	rec.wireLen = wireLen
	rec.link = c.link
	if rec.data, err = c.src.take(int(capLen)); err != nil {
		return c.cut(number, begin, err)
	}
	return nil
}

func (c *classic) cut(number int, begin int64, err error) error {
	return readError(c.src, number, begin, fmt.Sprintf("packet %d", number), err)
}
