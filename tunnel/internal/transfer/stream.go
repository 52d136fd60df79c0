package transfer

import (
	"sync"
	"time"

	"sheaf/tunnel/internal/congestion"
	"sheaf/tunnel/internal/datagram"
)

// A QUICStream is the lane's stream. Its methods are those of quic-go.
type QUICStream interface {
	Read([]byte) (int, error)
	Write([]byte) (int, error)
	TryWriteAll([]byte) error
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// A Path is the connection's estimator, which chunks share with QUIC's packets.
type Path interface {
	// Estimates returns the current estimates, and the size of QUIC's congestion window.
	Estimates() (_ congestion.Path, quicWindow int)
	// AckedSince reports whether QUIC has got an acknowledgement for a packet sent since then.
	AckedSince(time.Time) bool
	RecordDatagram(now time.Time, size int) congestion.SentDatagram
	RecordDelivery(now time.Time, d congestion.Delivery)
}

// A Kind says what a datagram is for.
type Kind uint8

// These are the kinds of datagrams.
const (
	Invalid  Kind = iota
	Data          // It is a new chunk.
	Repeated      // It is a chunk that was sent or has arrived before.
	Receipt
)

// A Config connects a Stream to its lane.
type Config struct {
	Stream    QUICStream
	Path      Path
	Session   datagram.Session
	Initiator bool
	Class     uint8 // Class is 0 or 1.
	Headers   int   // Headers is the size of the IP and UDP headers.
	// StreamOnly keeps this end's writes on the QUIC stream.
	StreamOnly bool
	// Send sends datagrams that are borrowed for the call. All but the last have the largest size.
	Send func(datagrams []byte, k Kind)
}

// A Stream is one end of a lane. One goroutine may call Read, another Write and a third Receive.
// The other methods may be called at any time.
type Stream struct {
	reader
	writer
	openMu            sync.Mutex // openMu serialises Receive and ReceiveRun.
	chunksIn, receipt *datagram.Cipher
	plain             []byte
	opened            []openedChunk
	held              []span
	lastReceipt       int64
}

const (
	chunkLabel   = "EXPORTER-sheaf-chunk"
	receiptLabel = "EXPORTER-sheaf-receipt"
	// A key seals 256 MiB of chunks, or 65,536 receipts (RFC 9001 section 6.6).
	chunkPhaseBits   = 28
	receiptPhaseBits = 16
	// maxReceiptStep is how far a receipt's number may be ahead of the last. It keeps the numbers within
	// the two keys that a cipher holds, so that forged ones cannot make it derive others.
	maxReceiptStep = 1 << receiptPhaseBits
)

// New takes over a QUIC stream at the point from which both directions consist of records.
func New(cfg Config) *Stream {
	s := &Stream{
		chunksIn: datagram.NewCipher(cfg.Session, chunkLabel, chunkPhaseBits, !cfg.Initiator),
		receipt:  datagram.NewCipher(cfg.Session, receiptLabel, receiptPhaseBits, !cfg.Initiator),
	}
	s.reader.init(&cfg)
	s.writer.init(&cfg)
	return s
}

// Receive takes a datagram for which [Lane] names this lane. It is borrowed for the call, which
// never waits for the network.
func (s *Stream) Receive(packet []byte) Kind {
	if !hasValidLength(packet) {
		return Invalid
	}
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if packet[0]&receiptBit == 0 {
		offset := parseNumber(packet, s.reader.offset.Load())
		if !s.open(s.chunksIn, packet, offset) {
			return Invalid
		}
		return s.reader.addChunk(offset, s.plain)
	}
	number := parseNumber(packet, s.lastReceipt)
	expected := number > s.lastReceipt && number <= s.lastReceipt+maxReceiptStep
	if !expected || !s.open(s.receipt, packet, number) {
		return Invalid
	}
	r, ok := parseReceipt(s.plain, s.held)
	s.held = r.held
	s.lastReceipt = number
	if !ok {
		return Invalid
	}
	s.writer.receive(r)
	return Receipt
}

func hasValidLength(packet []byte) bool {
	return len(packet) > overhead && len(packet) <= overhead+maxChunk
}

func (s *Stream) open(c *datagram.Cipher, packet []byte, number int64) bool {
	if number < 0 {
		return false
	}
	plain, err := c.Open(s.plain[:0], packet[:headerLen], packet[headerLen:], uint64(number))
	if err == nil {
		s.plain = plain
	}
	return err == nil
}

// Repairing reports whether a lost or overdue chunk holds up either direction.
func (s *Stream) Repairing() bool { return s.reader.hasGap() || s.writer.isRepairing() }

// Close moves what has not arrived to the QUIC stream, and calls finish once that has taken all
// of it. It does not wait. The caller has cancelled reading.
func (s *Stream) Close(finish func()) {
	s.reader.stop()
	s.writer.close(finish)
}

// Abort drops everything. The caller has cancelled both directions of the QUIC stream.
func (s *Stream) Abort() {
	s.reader.stop()
	s.writer.abort()
}
