package tls

// The parts of a record:
//
//	type(1) version(2) length(2) fragment(length)
const (
	headerSize = 5

	// HeadLen is the length of a record header, in bytes (RFC 8446 section 5.1).
	HeadLen = headerSize

	// maxFragment is the largest fragment, bytes (RFC 8446 section 5.2).
	maxFragment = 1<<14 + 256

	major              = 3 // the major version byte of every TLS version
	minMinor, maxMinor = 1, 4
)

// A header is a parsed record header.
type header struct {
	name  Name // set as soon as the first byte is available
	minor byte
	size  int // bytes of the fragment
}

// parseHeader parses a record header. It returns short if it needs more bytes; headerSize bytes are always enough.
// An invalid byte is reported even if the header is incomplete.
func parseHeader(b []byte) (h header, bad fault) {
	if len(b) == 0 {
		return h, short
	}
	h.name = Name(b[0])
	if h.name < ChangeCipherSpec || h.name > Heartbeat {
		return h, faultType
	}
	if len(b) > 1 && b[1] != major {
		return h, faultVersion
	}
	if len(b) > 2 {
		h.minor = b[2]
		if h.minor < minMinor || h.minor > maxMinor {
			return h, faultVersion
		}
	}
	if len(b) > 3 && b[3] > maxFragment>>8 {
		return h, faultLarge
	}
	if len(b) < headerSize {
		return h, short
	}
	h.size = int(b[3])<<8 | int(b[4])
	if h.size > maxFragment {
		return h, faultLarge
	}
	return h, h.fits()
}

// fits checks the fragment's length against its content type. Only application data may be empty (RFC 8446 section
// 5.1).
func (h *header) fits() fault {
	good := true
	switch h.name {
	case ChangeCipherSpec:
		good = h.size == 1 || h.size >= minEncrypted // It is encrypted during a TLS 1.0 to 1.2 renegotiation.
	case Alert:
		good = h.size == 2 || h.size >= minEncrypted
	case Handshake:
		good = h.size >= minHandshake
	case Heartbeat:
		good = h.size >= minHeartbeat
	}
	if !good {
		return faultLength
	}
	return ok
}

const (
	minEncrypted = 17     // one byte of content and a 16-byte tag or MAC
	minHandshake = 4      // type(1) length(3), RFC 8446 section 4
	minHeartbeat = 3 + 16 // type(1) length(2) padding(16), RFC 6520 section 4
)

// A Record is one parsed record.
type Record struct {
	Name    Name
	Version uint16 // the version on the wire, which is 0x0303 in TLS 1.2 and 1.3
	Length  int    // total size in bytes
}

// Fragment returns the record's content, borrowed from the bytes that r was parsed from.
func (r Record) Fragment(record []byte) []byte { return record[headerSize:r.Length] }

// Parse parses the record at the start of b and returns its size. The error is parsers.ErrCut if b ends too early,
// and otherwise a *parsers.Error.
func Parse(b []byte) (Record, int, error) {
	h, bad := parseHeader(b)
	if bad == ok && headerSize+h.size > len(b) {
		bad = short
	}
	if bad != ok {
		return Record{}, 0, bad.err()
	}
	r := Record{Name: h.name, Version: major<<8 | uint16(h.minor), Length: headerSize + h.size}
	return r, r.Length, nil
}
