package kafka

import "encoding/binary"

const (
	sizeLen           = 4  // the size field that starts every message
	responseHeaderLen = 8  // size and correlation ID
	requestHeaderLen  = 14 // size, API key, version, correlation ID and length of the client ID

	// maxMessage is the largest accepted message. Brokers allow 100 MiB by default.
	maxMessage = 256 << 20

	maxString = 512 // the longest client ID or transactional ID
	maxTopic  = 249
	topicID   = 16 // the size of a topic ID

	// maxHeader is an upper bound on the bytes that parseHeader needs: a Produce request with a client ID, a
	// transactional ID and a topic, and with all varints at their longest.
	maxHeader = requestHeaderLen + 3*maxString + 4*5 + 6
)

// These are the first API versions that use the compact encoding, and the first that uses topic IDs instead of
// names.
const (
	produceCompact      = 9
	fetchCompact        = 12
	firstTopicIDVersion = 13
)

// A side reports whether a flow carries requests or responses.
type side uint8

const (
	unknown side = iota
	requests
	responses
)

// An extent is the position of a field. Offsets are from the message's first byte.
type extent struct{ off, len int }

func (p extent) of(b []byte) []byte { return b[p.off : p.off+p.len] }

// A header holds the fields at the start of a message.
type header struct {
	side    side
	name    Name
	version uint16
	size    int    // bytes of the whole message
	id      int    // offset of the correlation ID
	client  extent // client ID, empty when there is none
	session int    // offset of a Fetch request's session ID and epoch, 0 when there are none
	topic   extent // the first topic, empty when there is none
	body    int    // offset of the first byte after the parsed fields
}

// parseHeader parses the start of a message into hdr, which must be zero. It returns short if it needs more bytes;
// maxHeader bytes or the whole message are always enough. Further bytes never change the result.
func parseHeader(b []byte, s side, hdr *header) fault {
	if len(b) < sizeLen {
		if len(b) > 0 && b[0] > maxMessage>>24 {
			return faultSize
		}
		return short
	}
	size := binary.BigEndian.Uint32(b)
	if size < responseHeaderLen-sizeLen || size > maxMessage {
		return faultSize
	}
	hdr.size = sizeLen + int(size)
	if s != responses {
		bad := hdr.request(b)
		if s == requests || bad == ok || bad == short {
			return bad
		}
		*hdr = header{size: hdr.size}
	}
	hdr.name = Response
	hdr.id = sizeLen
	hdr.body = responseHeaderLen
	switch {
	case len(b) < responseHeaderLen:
		return short
	case b[hdr.id] >= 0x80:
		return faultCorrelation
	}
	hdr.side = responses
	return ok
}

// request parses b as a request.
func (hdr *header) request(b []byte) fault {
	b = b[:min(len(b), hdr.size)]
	if len(b) >= sizeLen+2 { // Check the API key as soon as it has arrived.
		key := binary.BigEndian.Uint16(b[sizeLen:])
		if key > maxAPI {
			return faultAPI
		}
		hdr.name = apiName(key)
	}
	if len(b) < requestHeaderLen {
		switch {
		case hdr.size < requestHeaderLen:
			return faultTooShort
		case len(b) >= sizeLen+4 && binary.BigEndian.Uint16(b[sizeLen+2:]) > maxVersion:
			return faultVersion
		}
		return short
	}
	hdr.version = binary.BigEndian.Uint16(b[sizeLen+2:])
	hdr.id = sizeLen + 4
	switch {
	case hdr.version > maxVersion:
		return faultVersion
	case b[hdr.id] >= 0x80:
		return faultCorrelation
	}
	r := reader{b: b, at: requestHeaderLen - 2, size: hdr.size}
	var bad fault
	hdr.client, bad = r.string(r.length(false))
	if bad != ok {
		return bad
	}
	hdr.side = requests
	hdr.body = r.at
	switch hdr.name {
	case Produce:
		bad = hdr.produce(&r)
	case Fetch:
		bad = hdr.fetch(&r)
	}
	if bad == ok && r.at <= hdr.size && r.bad == ok {
		hdr.body = r.at
	}
	return bad
}

// produce reads a Produce request as far as its first topic.
func (hdr *header) produce(r *reader) fault {
	compact := hdr.version >= produceCompact
	if (compact && r.tags()) || r.bad != ok {
		return r.bad
	}
	if hdr.version >= 3 {
		if n := r.length(compact); n > 0 {
			if _, bad := r.string(n); bad != ok {
				return bad
			}
		}
	}
	p := r.take(6)
	if p == nil {
		return r.bad
	}
	acks := binary.BigEndian.Uint16(p)
	timeout := p[2:]
	if (acks > 1 && acks != 0xffff) || timeout[0] >= 0x80 {
		return faultNumber
	}
	n := r.count(compact)
	if r.bad == ok && n == 0 {
		return faultCount
	}
	return hdr.firstTopic(r, compact)
}

// fetch reads a Fetch request as far as its first topic.
func (hdr *header) fetch(r *reader) fault {
	compact := hdr.version >= fetchCompact
	if (compact && r.tags()) || r.bad != ok {
		return r.bad
	}
	// The fixed-size fields, depending on the version, are replica_id, max_wait_ms, min_bytes, max_bytes,
	// isolation_level, session_id and session_epoch.
	n := 8
	if hdr.version < 15 {
		n += 4
	}
	if hdr.version >= 3 {
		n += 4
	}
	if hdr.version >= 4 {
		n++
	}
	if hdr.version >= 7 {
		n += 8
	}
	p := r.take(n)
	if p == nil {
		return r.bad
	}
	if hdr.version < 15 {
		if replica := binary.BigEndian.Uint32(p); replica > 1<<31-1 && replica < 1<<32-2 {
			return faultNumber
		}
		p = p[4:]
	}
	switch {
	case p[0] >= 0x80, p[4] >= 0x80, hdr.version >= 3 && p[8] >= 0x80, hdr.version >= 4 && p[12] > 1:
		return faultNumber
	case hdr.version >= 7:
		hdr.session = r.at - 8
	}
	if n := r.count(compact); n == 0 { // An incremental fetch omits unchanged topics.
		return r.bad
	}
	return hdr.firstTopic(r, compact)
}

// firstTopic reads the first topic name or ID of an array.
func (hdr *header) firstTopic(r *reader, compact bool) fault {
	if r.bad != ok {
		return r.bad
	}
	if hdr.version >= firstTopicIDVersion {
		hdr.topic = extent{r.at, topicID}
		r.skip(topicID)
		if r.bad != ok {
			hdr.topic = extent{}
		}
		return r.bad
	}
	var bad fault
	hdr.topic, bad = r.topic(compact)
	return bad
}

// topic reads the name of a topic.
func (r *reader) topic(compact bool) (extent, fault) {
	n := r.length(compact)
	if r.bad == ok && (n == 0 || n > maxTopic) {
		return extent{}, faultTopic
	}
	p := r.take(n)
	if p == nil {
		return extent{}, r.bad
	}
	for _, c := range p {
		if !topicBytes[c] {
			return extent{}, faultTopic
		}
	}
	return extent{r.at - n, n}, ok
}

// topicBytes marks the characters that are allowed in a topic name.
var topicBytes = func() (list [256]bool) {
	for _, c := range []byte("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-") {
		list[c] = true
	}
	return list
}()
