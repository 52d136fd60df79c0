package pcap

import (
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	// recordLimit is the record size, in bytes, that is accepted regardless of the capture's snapshot length. It
	// is the limit of libpcap and Wireshark.
	recordLimit = 256 << 10
	// snapLimit caps a larger snapshot length. It leaves room for the 512 KiB segments of Linux BIG TCP and the
	// 512 KiB snapshot length of macOS.
	snapLimit = 1 << 20
)

// A Packet is one record of a capture.
type Packet struct {
	Number    int        // the record's position in the capture, from 1, counting skipped records
	Time      time.Time  // when it was captured, in UTC; zero where the capture does not say
	Data      []byte     // the IP packet, borrowed until the next Next; nil if skipped
	Interface int        // number of the interface, from 0 in the order of the capture; -1 if unknown
	Tap       [24]byte   // identifies the capture point within Interface; see Blurred
	WireLen   int64      // bytes that the frame had on the wire, link layer included
	Skip      SkipReason // why there is no packet in Data; SkipNone if there is
	Note      string     // more about Skip, such as the link type's name; often empty

	// Blurred is true if frames with the same Tap may still come from different capture points.
	//
	// Frames of one Interface with different Taps always do. Tap is the interface index in Linux cooked v2
	// captures, and the interface name in PKTAP. Cooked v1 captures record only the direction and the sender, so
	// they are Blurred.
	Blurred bool
}

// A record is what a capture format yields for each captured frame.
type record struct {
	time    time.Time
	data    []byte // captured bytes, borrowed from the source until its next take
	wireLen uint32 // bytes on the wire
	iface   int
	link    LinkType
	skip    SkipReason // set if the file format already shows that the frame is unusable
	note    string
}

// A format reads the records of one kind of capture file. The error of next is
// io.EOF at a clean end, and a *FileError otherwise.
type format interface {
	next(number int, rec *record) error
}

// A Reader reads a capture record by record. Make one with NewReader.
type Reader struct {
	src     *source
	format  format
	rec     record
	records int
	err     error // io.EOF once the end was reached or an error was returned
}

// NewReader returns a Reader for the pcap or pcapng capture in r. It detects the format and any gzip or zstd
// compression from the first bytes. It reads ahead by up to 64 KiB and never seeks, so r may be a pipe. It does
// not close r.
//
// The error is a *FileError if r is empty, damaged or no capture (then wrapping
// ErrFormat), and a *LinkTypeError for a classic pcap file of a link type that
// is not supported. A zstd file can also cause ErrLargeWindow.
func NewReader(r io.Reader) (*Reader, error) {
	src, err := newSource(r)
	if err != nil {
		return nil, compressionError(err)
	}

	magic, err := src.peek(4)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, readError(src, 0, 0, "the file header", err)
	case len(magic) == 0:
		return nil, &FileError{What: "the input is empty", Err: ErrFormat}
	case len(magic) < 4:
		return nil, &FileError{What: fmt.Sprintf("the input holds %d bytes only", len(magic)), Err: ErrFormat}
	}

	var f format
	// A pcapng file starts with the type of a section header block, which reads the same in both byte orders.
	if [4]byte(magic) == [4]byte{0x0a, 0x0d, 0x0d, 0x0a} {
		f, err = newPcapng(src)
	} else {
		f, err = newClassic(src)
	}
	if err != nil {
		return nil, err
	}
	return &Reader{src: src, format: f}, nil
}

// Next returns the next record. At the end of the capture the error is io.EOF.
// Where the file is damaged it is a *FileError, once, and io.EOF after that.
func (r *Reader) Next() (Packet, error) {
	if r.err != nil {
		return Packet{}, r.err
	}

	r.rec = record{}
	if err := r.format.next(r.records+1, &r.rec); err != nil {
		r.err = io.EOF
		return Packet{}, err
	}
	r.records++

	p := Packet{
		Number:    r.records,
		Time:      r.rec.time,
		Interface: r.rec.iface,
		WireLen:   int64(r.rec.wireLen),
		Skip:      r.rec.skip,
		Note:      r.rec.note,
	}
	if p.Skip == SkipNone {
		p.Data, p.Skip = extractIP(r.rec.link, r.rec.data, p.WireLen)
		copy(p.Tap[:], tapOf(r.rec.link, r.rec.data))
		p.Blurred = r.rec.link == LinkSLL
		if p.Skip == SkipUnsupportedLink {
			p.Note = innerNote(r.rec.link, r.rec.data)
		}
	}
	return p, nil
}

// Truncated describes the record that Next has just skipped with SkipTruncated. It returns the captured start of the IP
// packet, which may be empty and is borrowed until the next Next, and the frame's original size without its link layer.
func (r *Reader) Truncated() (head []byte, size int64) {
	size = max(int64(r.rec.wireLen), int64(len(r.rec.data)))
	head, skip := stripLink(r.rec.link, r.rec.data)
	if skip != SkipNone {
		return nil, size
	}
	return head, size - int64(len(r.rec.data)-len(head))
}

// Records returns how many records Next has returned, skipped ones included.
func (r *Reader) Records() int { return r.records }

// InputOffset returns the number of input bytes consumed so far, before decompression. Compare it with the file's
// size to show progress. Decompression reads ahead by up to 64 KiB.
func (r *Reader) InputOffset() int64 { return r.src.inputOffset() }

// extractIP returns the IP packet in a captured frame, borrowed from it.
func extractIP(link LinkType, frame []byte, wireLen int64) ([]byte, SkipReason) {
	cut := int64(len(frame)) < wireLen
	b, skip := stripLink(link, frame)
	if skip == SkipNone {
		b, skip = trimIP(b, cut)
	}

	switch {
	case skip == SkipNone:
		return b, SkipNone
	case skip == skipShort && cut:
		return nil, SkipTruncated
	case skip == skipShort:
		return nil, SkipBadLinkLayer
	}
	return nil, skip
}

// recordBound returns how many bytes a record may hold in a capture with the
// given snapshot length; 0 means that the capture gives none.
func recordBound(snapLen uint32) uint32 {
	return max(recordLimit, min(snapLen, snapLimit))
}

// lengthError returns the error for a record whose length exceeds bound.
func lengthError(number int, off int64, claimed, bound uint32) error {
	return &FileError{Packet: number, Offset: off,
		What: fmt.Sprintf("packet %d claims %d bytes; the limit is %d", number, claimed, bound)}
}

// readError returns the error for a truncated or failed read. within describes the record or block that starts at
// offset off.
func readError(src *source, number int, off int64, within string, err error) error {
	err = unexpected(err)
	what := "the file ends in the middle of " + within
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		what = fmt.Sprintf("reading %s failed %d bytes into the capture", within, src.off)
	}
	return &FileError{Packet: number, Offset: off, What: what, Err: err}
}
