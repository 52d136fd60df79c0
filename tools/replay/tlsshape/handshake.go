package tlsshape

import "sheaf/parsers/tls"

// These describe the records of a TLS handshake. The sizes are those of the plaintext.
const (
	// overhead13 is what TLS 1.3 adds to a record's plaintext: the content type and the tag.
	overhead13 = 1 + 16
	// finished12 is the size of a Finished message in TLS 1.2, and maxFinished12 is its longest record,
	// which has an IV, a block of padding and an HMAC-SHA384.
	finished12    = 4 + 12
	maxFinished12 = 4 + 12 + 16 + 16 + 48
	// minCertificate is smaller than any Certificate message, and larger than the other
	// messages of a resumed handshake.
	minCertificate = 200
	// maxClientFlight counts Certificate, CertificateVerify and Finished.
	maxClientFlight = 3
)

// isFinished13 reports whether a record has the length of a Finished message with SHA-256 or
// SHA-384 (RFC 8446 section 4.4.4).
func isFinished13(r record) bool {
	size := r.length - overhead13
	return size == 4+32 || size == 4+48
}

// A handshake follows the records of a TLS handshake up to the client's Finished message.
type handshake struct {
	changedCipher [2]bool // changedCipher says which ends have sent ChangeCipherSpec.
	encrypted     [2]int  // encrypted counts each end's records of TLS 1.3.
	// serverFinished is set once the server's first flight of TLS 1.3 is complete, and serverReplied once a record
	// has followed the client's flight.
	serverFinished, serverReplied bool

	// isFull is set if the server has signed, which it does unless the session is resumed.
	isFull bool
	// overhead is what encryption adds to each record. It is zero until the handshake has ended.
	overhead int
}

func (h *handshake) hasEnded() bool { return h.overhead > 0 }

// add takes the next record, and reports whether it belongs to the handshake.
func (h *handshake) add(from End, r record) bool {
	switch {
	case h.hasEnded():
		return false
	case r.kind == tls.ChangeCipherSpec:
		h.changedCipher[from] = true
	case r.kind == tls.Handshake && from == Client && h.changedCipher[Client] &&
		r.length > finished12 && r.length <= maxFinished12:
		// In TLS 1.2, the server finishes first only if it resumes a session (RFC 5246 section 7.3).
		h.isFull = !h.changedCipher[Server]
		h.overhead = r.length - finished12
	case r.kind == tls.ApplicationData && from == Server:
		h.addFromServer(r)
	case r.kind == tls.ApplicationData && h.serverReplied:
		// The client has put its whole flight into one record, or has padded it.
		h.overhead = overhead13
		return false
	case r.kind == tls.ApplicationData:
		h.encrypted[Client]++
		if isFinished13(r) || h.encrypted[Client] == maxClientFlight {
			h.overhead = overhead13
		}
	}
	return true
}

// addFromServer takes an encrypted record of TLS 1.3. Session tickets may follow the Finished message at once.
func (h *handshake) addFromServer(r record) {
	h.encrypted[Server]++
	switch {
	case h.encrypted[Client] > 0:
		h.serverReplied = true
	case h.serverFinished:
	case isFinished13(r) && h.encrypted[Server] > 1: // The first record has the EncryptedExtensions.
		h.serverFinished = true
	case r.length-overhead13 >= minCertificate:
		h.isFull = true
	}
}
