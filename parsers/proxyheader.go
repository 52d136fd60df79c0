package parsers

import "math"

// These describe the two versions of HAProxy's PROXY protocol (sections 2.1 and 2.2 of its specification).
const (
	proxyTextSignature = "PROXY "
	maxProxyText       = 107

	proxyBinarySignature = "\r\n\r\n\x00\r\nQUIT\n"
	proxyFamilyAt        = len(proxyBinarySignature) + 1 // The family follows the version and the command.
	proxyAddressAt       = proxyFamilyAt + 3             // The length of the rest lies between them.
)

// A proxyHeader finds the end of the PROXY headers with which a TCP flow begins, wherever its segments are cut. A chain
// of proxies can send several. The zero value expects the flow's first byte.
type proxyHeader struct {
	client uint32 // client is a hash of the source addresses so far.
	left   uint16 // left counts the bytes of version 2 that are still to come, once its length is known.
	at     uint8  // at counts the bytes of the current header, up to its type's limit.
	state  proxyState
}

// A proxyState says what a proxyHeader expects of the next byte.
type proxyState uint8

const (
	beforeProxyHeader proxyState = iota
	afterProxyHeaders

	// These are the parts of version 1.
	inProxyFamily
	inProxySource
	afterProxySource

	// These are version 2, before its family is known or with one that has no IP address, and with each that has.
	inProxyBinary
	inProxyIPv4
	inProxyIPv6
)

// skip returns how many of the flow's next bytes belong to headers. Bytes that end as a header begins count too.
func (h *proxyHeader) skip(b []byte) (n int) {
	for i := 0; i < len(b) && h.state != afterProxyHeaders; i++ {
		if !h.take(b[i]) {
			h.state = afterProxyHeaders
		} else if h.state == beforeProxyHeader || i == len(b)-1 {
			n = i + 1
		}
	}
	return n
}

// take reads one byte, and reports whether it fits.
func (h *proxyHeader) take(c byte) bool {
	if h.state == beforeProxyHeader {
		h.at = 0
		h.state = inProxyFamily
		if c == proxyBinarySignature[0] {
			h.state = inProxyBinary
		}
	}

	at := int(h.at)
	h.at = uint8(min(at+1, math.MaxUint8))
	if h.state >= inProxyBinary {
		return h.takeBinary(at, c)
	}
	return h.takeText(at, c)
}

// takeText takes the byte at an offset of a line such as "PROXY TCP4 source destination port port".
func (h *proxyHeader) takeText(at int, c byte) bool {
	switch {
	case at < len(proxyTextSignature):
		return c == proxyTextSignature[at]
	case c == '\n':
		h.state = beforeProxyHeader
	case c == ' ':
		h.state = min(h.state+1, afterProxySource)
	case h.state == inProxySource:
		h.addToClient(c)
	}
	return at < maxProxyText
}

// takeBinary takes the byte at an offset of a header of version 2.
func (h *proxyHeader) takeBinary(at int, c byte) bool {
	const (
		version    = 2
		familyIPv4 = 1
		familyIPv6 = 2
	)
	switch {
	case at < len(proxyBinarySignature):
		return c == proxyBinarySignature[at]
	case at < proxyFamilyAt:
		return c>>4 == version
	case at == proxyFamilyAt && c>>4 == familyIPv4:
		h.state = inProxyIPv4
	case at == proxyFamilyAt && c>>4 == familyIPv6:
		h.state = inProxyIPv6
	case at < proxyAddressAt:
		h.left = h.left<<8 | uint16(c)
	default:
		if (h.state == inProxyIPv4 && at < proxyAddressAt+4) || (h.state == inProxyIPv6 && at < proxyAddressAt+16) {
			h.addToClient(c)
		}
		h.left--
	}

	if at >= proxyAddressAt-1 && h.left == 0 {
		h.state = beforeProxyHeader
	}
	return true
}

// addToClient is a step of FNV-1a.
func (h *proxyHeader) addToClient(c byte) { h.client = (h.client ^ uint32(c)) * 16777619 }

// isCut reports whether the last byte was inside a header.
func (h *proxyHeader) isCut() bool { return h.state > afterProxyHeaders }

// SkipProxyHeader takes the next bytes of a TCP flow. If they begin with a PROXY header that opens the flow, or with a
// part of one, it appends a span for that. It returns the remaining bytes. Scan calls it, but ScanInner does not.
func (st *Stream) SkipProxyHeader(dst []Span, payload []byte) (spans []Span, rest []byte) {
	if st.proxy.state == afterProxyHeaders {
		return dst, payload
	}

	wasCut := st.proxy.isCut()
	n := st.proxy.skip(payload)
	if n > 0 {
		return append(dst, FramingSpan(n)), payload[n:]
	}
	if wasCut && st.certainty == certain { // The skipped bytes were the start of a message.
		st.certainty = unproven
	}
	return dst, payload
}

// ProxiedClient returns a hash of the client's address in the flow's PROXY header, or 0 if there is none.
func (st *Stream) ProxiedClient() uint32 { return st.proxy.client }
