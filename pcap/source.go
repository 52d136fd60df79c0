package pcap

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

const bufferSize = 64 << 10

// maxWindow is the largest accepted zstd window, in bytes. It is the default of zstd --ultra and --long. That much
// memory is allocated only if the stream requires it.
const maxWindow = 128 << 20

// ErrLargeWindow is the error for a zstd file that needs more memory than the limit allows.
var ErrLargeWindow = fmt.Errorf(
	`its zstd window is larger than the limit of %d MiB; decompress the file first with "zstd -d --long=31"`, maxWindow>>20)

// A source is the byte stream of a capture, decompressed.
type source struct {
	in  counter       // the caller's reader, with a count of the bytes read
	raw *bufio.Reader // buffers in
	br  *bufio.Reader // the decompressed capture; equal to raw if the input is not compressed
	off int64         // bytes of the capture consumed
	buf []byte        // backs the result of take
}

// A counter counts the bytes that pass through it.
type counter struct {
	r io.Reader
	n int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

// Decompress returns the content of r, which may be compressed with gzip or zstd. It lets a
// caller that also accepts other formats inspect the first bytes. The error is a *FileError or ErrLargeWindow.
func Decompress(r io.Reader) (*bufio.Reader, error) {
	s, err := newSource(r)
	if err != nil {
		return nil, compressionError(err)
	}
	return s.br, nil
}

func compressionError(err error) error {
	if errors.Is(err, ErrLargeWindow) {
		return err
	}
	return &FileError{What: "the header of the compressed stream is damaged", Err: unexpected(err)}
}

func newSource(r io.Reader) (*source, error) {
	s := &source{in: counter{r: r}}
	s.raw = bufio.NewReaderSize(&s.in, bufferSize)
	s.br = s.raw

	magic, _ := s.raw.Peek(4) // If the input is too short, parsing the capture reports that later.
	switch {
	case bytes.HasPrefix(magic, []byte{0x1f, 0x8b}): // RFC 1952 section 2.3.1
		z, err := gzip.NewReader(s.raw)
		if err != nil {
			return nil, fmt.Errorf("gzip: %w", err)
		}
		s.br = bufio.NewReaderSize(z, bufferSize)
	case bytes.HasPrefix(magic, []byte{0x28, 0xb5, 0x2f, 0xfd}): // RFC 8878 section 3.1.1
		if windowOf(s.raw) > maxWindow {
			return nil, ErrLargeWindow
		}
		// With a concurrency of 1, the decoder starts no goroutines and needs no Close.
		z, err := zstd.NewReader(s.raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, fmt.Errorf("zstd: %w", err)
		}
		s.br = bufio.NewReaderSize(z, bufferSize)
	}
	return s, nil
}

// windowOf returns the window of the zstd frame that comes next, or 0 if its header is damaged. The decoder's own error
// for a large window is also that for some kinds of damage.
func windowOf(r *bufio.Reader) uint64 {
	head, _ := r.Peek(zstd.HeaderMaxSize)
	var h zstd.Header
	switch {
	case h.Decode(head) != nil:
		return 0
	case h.SingleSegment: // RFC 8878 section 3.1.1.1.2
		return h.FrameContentSize
	}
	return h.WindowSize
}

// archives lists the magic numbers of unsupported compression formats, so that errors can name them.
var archives = []struct{ magic, name string }{
	{"\xfd7zXZ\x00", "xz"}, {"BZh", "bzip2"}, {"\x04\x22\x4d\x18", "lz4"}, {"PK\x03\x04", "zip"}, {"7z\xbc\xaf", "7z"},
}

// archived returns the name of the input's unsupported compression format, or "" if none matches.
func (s *source) archived() string {
	for _, a := range archives {
		if b, _ := s.peek(len(a.magic)); string(b) == a.magic {
			return a.name
		}
	}
	return ""
}

// inputOffset returns how much of the caller's input was consumed, in bytes.
func (s *source) inputOffset() int64 { return s.in.n - int64(s.raw.Buffered()) }

// take consumes n bytes and returns them, borrowed until the next take. The caller must have bounded n. The error
// is io.EOF if no bytes were left, and io.ErrUnexpectedEOF if only some were.
func (s *source) take(n int) ([]byte, error) {
	if n > cap(s.buf) {
		s.buf = make([]byte, max(n, 2*cap(s.buf), 4096))
	}
	b := s.buf[:n]
	return b, s.fill(b)
}

// fill reads exactly len(b) bytes into b. It returns the same errors as take.
func (s *source) fill(b []byte) error {
	got, err := io.ReadFull(s.br, b)
	s.off += int64(got)
	return err
}

// peek returns the next n bytes, at most 64 KiB, without consuming them. They are borrowed until the next call on
// s. It returns an error if it has fewer than n.
func (s *source) peek(n int) ([]byte, error) { return s.br.Peek(n) }

// skip discards n bytes.
func (s *source) skip(n int64) error {
	for n > 0 {
		got, err := s.br.Discard(int(min(n, 1<<30))) // Discard takes an int, which may have 32 bits
		s.off += int64(got)
		n -= int64(got)
		if err != nil {
			return unexpected(err)
		}
	}
	return nil
}

// unexpected converts io.EOF to io.ErrUnexpectedEOF, and returns other errors unchanged.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
