package conncore

import "sheaf/engine/split/keepalive"

// A TLS handshake record starts with its type and a version from 3.0 to 3.4 (RFC 8446 section 5.1).
const (
	firstRecordStart, lastRecordStart = 0x160300, 0x160304
	recordStartLen                    = 3
)

// maxPreamble bounds what a host may send before TLS begins, such as a PROXY header, a STARTTLS command or a banner.
const maxPreamble = 1 << 10

// An opening looks for the start of a TLS handshake among a client's first bytes.
type opening struct {
	seen  int    // seen counts the bytes that have been examined.
	last  uint32 // last holds the last recordStartLen of them.
	isTLS bool
	// banner counts the server's bytes, up to maxPreamble.
	banner int
}

// follow takes a host's next bytes, which are borrowed for the call.
func (o *opening) follow(sender keepalive.Host, b []byte) {
	if sender == keepalive.Client {
		o.scan(b)
	} else {
		o.countBanner(len(b))
	}
}

// scan examines the client's next bytes, which are borrowed for the call.
func (o *opening) scan(b []byte) {
	for _, next := range b[:min(len(b), maxPreamble-o.seen)] {
		o.seen++
		o.last = (o.last<<8 | uint32(next)) % (1 << (8 * recordStartLen))
		o.isTLS = o.isTLS || (firstRecordStart <= o.last && o.last <= lastRecordStart)
	}
}

// countBanner counts the server's next n bytes.
func (o *opening) countBanner(n int) { o.banner = min(o.banner+n, maxPreamble) }

// mayBeTLS reports whether the client has begun a handshake, or both hosts have sent too little to rule one out.
func (o *opening) mayBeTLS() bool {
	return o.isTLS || (o.seen < recordStartLen && o.banner < maxPreamble)
}
