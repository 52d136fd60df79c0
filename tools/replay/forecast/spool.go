package forecast

import (
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"time"
)

const (
	maxSites    = 100_000
	maxSiteName = 256
	// spoolMemory is how many bytes of records a spool holds before it moves them to its file.
	spoolMemory = 16 << 20

	recordHeader = 8 + 4 // A record begins with its time and its length.
	chunkHeader  = 8 + 4 // A chunk begins with the offset of the site's next chunk, and its own length.
)

// A spool groups records by site, and keeps their order. When its memory is full, it appends one chunk
// for each site to a temporary file. A site's chunks form a linked list in that file, so the memory does
// not grow with the length of the recording.
type spool struct {
	sites           map[string]*queue
	records         uint64
	buffered, limit int
	file            *os.File // file is nil until the first spill.
	size            int64
}

// A queue holds the records of one site.
type queue struct {
	records     uint64
	chunks      int
	first, last int64  // These are the offsets of its first and last chunk.
	tail        []byte // tail is owned, and has the records that follow the chunks.
}

func newSpool() *spool { return &spool{sites: make(map[string]*queue), limit: spoolMemory} }

// add appends a record, which is borrowed for the call, to a site.
func (s *spool) add(site string, at time.Duration, record []byte) error {
	q := s.sites[site]
	if q == nil {
		if err := checkNewSite(site, len(s.sites)); err != nil {
			return err
		}
		q = new(queue)
		s.sites[strings.Clone(site)] = q
	}
	s.records++
	q.records++
	q.tail = binary.BigEndian.AppendUint64(q.tail, uint64(at))
	q.tail = binary.BigEndian.AppendUint32(q.tail, uint32(len(record)))
	q.tail = append(q.tail, record...)
	s.buffered += recordHeader + len(record)
	if s.buffered <= s.limit {
		return nil
	}
	if err := s.spill(); err != nil {
		return fmt.Errorf("writing a temporary file: %w; set TMPDIR to a directory with room for the traffic", err)
	}
	return nil
}

// spill moves all records from memory to the file.
func (s *spool) spill() error {
	if s.file == nil {
		file, err := os.CreateTemp("", "sheaf-replay-")
		if err != nil {
			return err
		}
		s.file = file
		os.Remove(file.Name()) // Ctrl-C then leaves nothing behind. On Windows this fails, and close removes it.
	}
	for _, q := range s.sites {
		if len(q.tail) == 0 {
			continue
		}
		if err := s.writeChunk(q); err != nil {
			return err
		}
	}
	s.buffered = 0
	return nil
}

// writeChunk appends a queue's tail to the file, and links its previous chunk to it.
func (s *spool) writeChunk(q *queue) error {
	chunk := binary.BigEndian.AppendUint32(make([]byte, 8), uint32(len(q.tail)))
	chunk = append(chunk, q.tail...)
	if _, err := s.file.WriteAt(chunk, s.size); err != nil {
		return err
	}
	if q.chunks == 0 {
		q.first = s.size
	} else if _, err := s.file.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(s.size)), q.last); err != nil {
		return err
	}
	q.chunks++
	q.last = s.size
	q.tail = nil
	s.size += int64(len(chunk))
	return nil
}

// readChunk returns the records of a chunk, and the offset of the site's next one.
func (s *spool) readChunk(offset int64) (records []byte, next int64, err error) {
	var header [chunkHeader]byte
	if _, err := s.file.ReadAt(header[:], offset); err != nil {
		return nil, 0, err
	}
	records = make([]byte, binary.BigEndian.Uint32(header[8:]))
	_, err = s.file.ReadAt(records, offset+chunkHeader)
	return records, int64(binary.BigEndian.Uint64(header[:])), err
}

func (s *spool) close() {
	if s.file != nil {
		s.file.Close()
		os.Remove(s.file.Name())
	}
}

// A cursor reads the records of one site.
type cursor struct {
	spool  *spool
	unread queue
	chunk  []byte // chunk is the rest of the current chunk, or of the tail, which is borrowed from the spool.
}

func (s *spool) open(site string) *cursor { return &cursor{spool: s, unread: *s.sites[site]} }

// more reports whether next may be called.
func (c *cursor) more() bool { return c.unread.records > 0 }

// next returns a record, which the caller must not modify.
func (c *cursor) next() (at time.Duration, record []byte, err error) {
	switch {
	case len(c.chunk) > 0:
	case c.unread.chunks == 0:
		c.chunk = c.unread.tail
	default:
		c.chunk, c.unread.first, err = c.spool.readChunk(c.unread.first)
		if err != nil {
			return 0, nil, fmt.Errorf("reading a temporary file: %w", err)
		}
		c.unread.chunks--
	}
	c.unread.records--
	at = time.Duration(binary.BigEndian.Uint64(c.chunk))
	end := recordHeader + binary.BigEndian.Uint32(c.chunk[8:])
	record = c.chunk[recordHeader:end]
	c.chunk = c.chunk[end:]
	return at, record, nil
}
