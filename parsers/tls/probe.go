package tls

import (
	"bytes"

	"sheaf/parsers"
)

// maxChain is the number of consecutive records that are checked. A few are enough, because each valid header is
// at least 24 bits of evidence.
const maxChain = 3

// Probe rates how well the start of payload fits TLS; see parsers.Protocol. It returns Strong for a ClientHello or
// ServerHello, for whole records that end exactly with the payload, and for several consecutive records. The
// header of one truncated record is at most 27 bits of evidence, so it is Weak.
func Probe(payload []byte) parsers.Confidence {
	c := follow(payload)
	switch {
	case c.whole == 0 && !c.open, len(payload) < 3:
		return parsers.None
	case c.conclusive(payload):
		return parsers.Strong
	}
	return parsers.Weak
}

// A chain is the result of trying to parse bytes as consecutive records.
type chain struct {
	whole int  // the number of complete records
	open  bool // they are followed by the valid start of an incomplete record
	exact bool // the last record ends exactly at the end of the input
}

// follow parses consecutive record headers. It returns the zero chain if one is invalid.
func follow(b []byte) (c chain) {
	for c.whole < maxChain {
		h, bad := parseHeader(b)
		if bad == short { // The available bytes are valid so far.
			c.open = len(b) > 2
			c.exact = len(b) == 0
			return c
		}
		if bad != ok {
			return chain{}
		}
		if headerSize+h.size > len(b) {
			c.open = true
			return c
		}
		c.whole++
		b = b[headerSize+h.size:]
	}
	return c
}

// conclusive reports whether the bytes cannot be mistaken for another protocol.
func (c *chain) conclusive(b []byte) bool {
	switch {
	case c.whole > 1, c.whole == 1 && (c.open || c.exact):
		return true
	}
	return hello(b)
}

// hello reports whether b starts with a ClientHello or ServerHello (RFC 8446 section 4.1). These records are long
// and often split across segments, so they are recognised from their first bytes.
func hello(b []byte) bool {
	const (
		clientHello, serverHello = 1, 2
		size                     = headerSize + 6
	)
	return len(b) >= size && Name(b[0]) == Handshake && (b[5] == clientHello || b[5] == serverHello) &&
		b[6] == 0 && b[9] == major && b[10] <= maxMinor
}

// resync returns the offset of the first record boundary in p, or len(p) if there is none. The flow is known to be
// TLS, so a single header is enough at the start of p, or if it is application data of the flow's version. Any
// other record must be followed by another header or by the end of p.
func resync(p []byte, minor byte) int {
	for i := 0; i+headerSize <= len(p); i++ {
		j := bytes.IndexByte(p[i+1:], major) // The content type is the byte before the major version.
		if j < 0 {
			break
		}
		i += j
		h, bad := parseHeader(p[i:])
		if bad != ok {
			continue
		}
		c := follow(p[i:])
		confirmed := c.whole > 1 || (c.whole == 1 && (c.open || c.exact))
		expected := i == 0 || (h.name == ApplicationData && h.minor == minor)
		if confirmed || (c.open && expected) {
			return i
		}
	}
	return len(p)
}
