package stream

import (
	"crypto/sha256"
	"time"
)

// maxProtocol is the length of the longest ALPN name (RFC 7301 section 3.1).
const maxProtocol = 255

// ClientTLS describes the handshake of a client whose TLS the opener has terminated (SPEC.md, "Client TLS").
type ClientTLS struct {
	Protocol string // Protocol was negotiated with ALPN, and has at most maxProtocol bytes.
	// Fingerprint is the SHA-256 of the certificate with which the client has authenticated, or zero if it had none.
	Fingerprint [sha256.Size]byte
}

func appendClientTLS(dst []byte, c *ClientTLS) []byte {
	dst = append(dst, byte(len(c.Protocol)))
	dst = append(dst, c.Protocol...)
	if c.Fingerprint != [sha256.Size]byte{} {
		dst = append(dst, c.Fingerprint[:]...)
	}
	return dst
}

// parseClientTLS returns nil unless all of b is one description. The result does not borrow b.
func parseClientTLS(b []byte) *ClientTLS {
	if len(b) == 0 {
		return nil
	}
	end := 1 + int(b[0])
	if len(b) != end && len(b) != end+sha256.Size {
		return nil
	}
	c := &ClientTLS{Protocol: string(b[1:end])}
	copy(c.Fingerprint[:], b[end:])
	return c
}

// A clientTLSState tracks a stream's ClientTLS. The SYN can only announce it, because a stream may
// have to be opened before the client's handshake.
type clientTLSState struct {
	value     *ClientTLS // value is nil until it has been set or received.
	announced bool
	owed      bool  // owed is set while the opener has not sent value.
	rejected  bool  // rejected is the result of ClientRejected.
	replyAt   int64 // replyAt is the position of the first byte from the server after any greeting.
}

// AnnounceTLS promises a call of SetClientTLS before the first Write. It must directly follow Open or Ask.
func (s *Stream) AnnounceTLS() { s.tls.announced = true }

// SetClientTLS sends the description of the client's handshake. It does nothing unless AnnounceTLS was called.
func (s *Stream) SetClientTLS(now time.Duration, c ClientTLS, d Delivery) {
	if s.tls.announced && !s.detached {
		s.tls.value = &c
		s.tls.owed = true
		s.tls.replyAt = max(s.in.next, 1)
		s.session.submit(now, s, 0, d)
	}
}

// ClientTLS returns the opener's description, or nil if none has arrived, and whether its SYN has announced one.
func (s *Stream) ClientTLS() (c *ClientTLS, announced bool) { return s.tls.value, s.tls.announced }

// ClientRejected reports whether the peer has answered this end's ClientTLS by ending the stream without a byte.
func (s *Stream) ClientRejected() bool { return s.tls.rejected }

// noteRejection is called when the peer's FIN or reset arrives.
func (s *Stream) noteRejection() {
	isWaiting := s.opener && s.tls.value != nil && !s.out.fin && !s.out.rst
	if isWaiting && s.in.next <= s.tls.replyAt {
		s.tls.rejected = true
	}
}

// resumeClientTLS sends the description again in a new epoch, unless the peer has acknowledged a later position.
func (s *Stream) resumeClientTLS() { s.tls.owed = s.opener && s.tls.value != nil && s.out.acked <= 1 }

// clientTLSSegment returns the segment with the description. Its payload ends just before position 1, so
// that the protocol parsers take it for a retransmission and still start at the client's first byte.
func (s *Stream) clientTLSSegment() Segment {
	payload := appendClientTLS(nil, s.tls.value)
	return Segment{
		Key: s.key, flags: flagsClientTLS, seq: s.isn + 1 - uint32(len(payload)), ack: s.peerISN + uint32(s.in.next),
		credit: uint16(s.in.limit / creditUnit), payload: payload,
	}
}

// receiveClientTLS keeps the first description. It returns false if the stream must be reset.
func (s *Stream) receiveClientTLS(g *Segment) bool {
	if s.opener || !s.tls.announced || g.seq+uint32(len(g.payload)) != s.peerISN+1 {
		return false
	}
	if s.tls.value == nil {
		s.tls.value = parseClientTLS(g.payload)
	}
	return s.tls.value != nil
}

// awaitsClientTLS reports whether the peer must send its description before any byte.
func (s *Stream) awaitsClientTLS() bool { return !s.opener && s.tls.announced && s.tls.value == nil }
