package tlsproxy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/recordcipher"
	"sheaf/netstack/internal/relay"
)

// maxEmptyRecords bounds the records in a row that have no content. crypto/tls has the same limit.
const maxEmptyRecords = 16

var (
	errDamagedSession = errors.New("the saved TLS session is damaged")
	errFailedEarlier  = errors.New("the TLS session had failed before the restart")
	errEmptyRecords   = errors.New("too many TLS records in a row have no content")
)

// Resume returns the decrypted bytes of a session that the gateway's previous process has left. The stream is a
// result of [relay.Resume], which repeats an earlier close_notify as an end of file. The result owns that stream, unless
// there is an error. Resume takes ownership of the saved state, which must never be used again.
func Resume(encrypted relay.Stream, saved *carryover.TLS) (relay.Stream, error) {
	suite := recordcipher.Find(saved.Suite)
	s := &resumedSession{Stream: encrypted}
	s.in = inbound{Traffic: saved.In, suite: suite, isClient: saved.IsClient, message: saved.Message}
	s.out = traffic{Traffic: saved.Out, suite: suite}
	s.owesUpdate.Store(saved.OwesUpdate)
	s.withheld = saved.Withheld
	s.recordLimit = saved.RecordLimit

	if saved.HasFailed {
		s.err = errFailedEarlier
	}

	isValid := s.in.prepare() == nil && s.out.prepare() == nil &&
		minRecordSizeLimit-1 <= s.recordLimit && s.recordLimit <= MaxRecordContent &&
		len(saved.Message) < messageHeaderSize+maxMessageBody &&
		(suite.TLS13 || (!saved.OwesUpdate && len(saved.Message) == 0))
	if saved.Cutter != nil {
		s.cutter = new(RecordCutter)
		isValid = isValid && s.cutter.restore(saved.Cutter)
	}
	if !isValid {
		return nil, errDamagedSession
	}
	return s, nil
}

// A resumedSession is the record layer of a session whose handshake an earlier process has made. A failure sends no
// alert, because the relay then resets the connection.
type resumedSession struct {
	relay.Stream

	// The reading goroutine owns this group. content is borrowed from the current record of unread.
	in           inbound
	unread       recordBuffer
	content      []byte
	emptyRecords int
	err          error // err is set once the reading has ended.

	// owesUpdate makes the writer answer the host's KeyUpdates, so the reader never waits for a write. One answer
	// serves for several of them (RFC 8446 section 4.6.3).
	owesUpdate atomic.Bool

	mu          sync.Mutex // mu is held during each write, and guards the fields below.
	out         traffic
	withheld    []byte // withheld is owned.
	recordLimit int
	cutter      *RecordCutter // cutter may be nil.
	isSaved     bool
}

// TryRead implements [relay.Stream]. It returns the content of at most one record.
func (s *resumedSession) TryRead(b []byte) (int, error) {
	for len(s.content) == 0 {
		if s.err != nil {
			return 0, s.err
		}
		err := s.advance(b)
		if errors.Is(err, relay.ErrWouldBlock) {
			return 0, err
		}
		s.err = err
	}

	n := copy(b, s.content)
	s.content = s.content[n:]
	if len(s.content) == 0 {
		s.content = nil
		s.unread.drop()
	}
	return n, nil
}

// advance decrypts the current record, or reads more of it by way of scratch.
func (s *resumedSession) advance(scratch []byte) (err error) {
	record := s.unread.record()
	if record == nil {
		return s.fill(scratch)
	}

	if s.content, err = s.in.take(record); err != nil {
		return err
	}
	if s.in.asksForUpdate {
		s.in.asksForUpdate = false
		s.owesUpdate.Store(true)
	}
	if len(s.content) > 0 {
		s.emptyRecords = 0
		return nil
	}

	s.content = nil
	s.unread.drop()
	s.emptyRecords++
	if s.emptyRecords > maxEmptyRecords {
		return errEmptyRecords
	}
	return nil
}

func (s *resumedSession) fill(scratch []byte) error {
	if recordSize(s.unread.bytes) > largeBuffer {
		return errBadRecord
	}

	n, err := s.Stream.TryRead(s.unread.clip(scratch))
	s.unread.add(scratch[:n])
	if err == io.EOF && len(s.unread.bytes) > 0 { // Only a FIN between two records counts as a close_notify.
		return io.ErrUnexpectedEOF
	}
	return err
}

// WaitRead implements [relay.Stream].
func (s *resumedSession) WaitRead() error {
	if s.err != nil || s.unread.record() != nil {
		return nil
	}
	return s.Stream.WaitRead()
}

// Send implements [relay.Stream].
func (s *resumedSession) Send(b []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out.IsClosed && len(b) > 0 {
		return net.ErrClosed
	}

	for len(b) > 0 {
		if err := s.answerUpdate(); err != nil {
			return err
		}
		n := s.cutter.cut(b, s.recordLimit)
		if err := s.write(dataRecord, b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// answerUpdate sends the KeyUpdate that the host has asked for, if it has. The caller holds mu.
func (s *resumedSession) answerUpdate() error {
	if !s.owesUpdate.Swap(false) {
		return nil
	}
	return errors.Join(s.write(HandshakeRecord, keyUpdate), s.out.update())
}

// write sends one record. The caller holds mu.
func (s *resumedSession) write(kind byte, content []byte) error {
	if s.isSaved {
		return errSaved
	}
	if err := s.out.prepare(); err != nil {
		return err
	}

	keys := s.out.keys
	buffer := takeBuffer(len(content) + 1 + keys.Overhead())
	defer returnBuffer(buffer)
	head := [3]byte{kind, 3, 3}
	if s.out.suite.TLS13 { // The type follows the content, which is encrypted in place.
		head[0] = dataRecord
		content = append(append((*buffer)[recordHeaderSize:recordHeaderSize], content...), kind)
	}

	var nonce [recordcipher.ExplicitLen]byte
	binary.BigEndian.PutUint64(nonce[:], s.out.Number)
	record := keys.Seal(*buffer, head, &nonce, content, s.out.Number)
	s.out.Number++

	if len(s.withheld) > 0 {
		record = append(s.withheld, record...)
		s.withheld = nil
	}
	return s.Stream.Send(record)
}

// CloseWrite implements [relay.Stream]. The relay repeats an end of file that the previous process has passed on.
func (s *resumedSession) CloseWrite() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.out.IsClosed {
		s.out.IsClosed = true
		if err := s.write(alertRecord, []byte{levelWarning, alertCloseNotify}); err != nil {
			return err
		}
	}

	// A server may have reacted to the close_notify and gone, with data still to be read.
	if err := s.Stream.CloseWrite(); err != nil && !s.in.isClient {
		return err
	}
	return nil
}

// Flush implements [relay.Flusher].
func (s *resumedSession) Flush() { relay.Flush(s.Stream) }

// Parts implements [carryover.Saver].
func (s *resumedSession) Parts() []carryover.Part {
	return carryover.PartsOf(s.Stream, carryover.SaveFunc(s.save))
}

func (s *resumedSession) save(to carryover.Slot) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSaved = true
	if len(s.content) > 0 {
		return errNotAtRest
	}

	saved := savedSession(&s.in, &s.out)
	saved.In.IsClosed = s.err == io.EOF
	saved.HasFailed = s.err != nil && s.err != io.EOF
	saved.OwesUpdate = s.owesUpdate.Load()
	saved.Withheld = bytes.Clone(s.withheld)
	saved.RecordLimit = s.recordLimit
	saved.Cutter = s.cutter.Save()
	to.Own.TLS = saved

	if s.err == nil { // Otherwise the current record may have been decrypted.
		to.Own.Unread = append(to.Own.Unread, s.unread.bytes...)
	}
	return nil
}
