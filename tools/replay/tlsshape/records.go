package tlsshape

import "encoding/binary"

// These are the content types of TLS records (RFC 8446 section 5.1).
const (
	typeChangeCipherSpec = 20
	typeHandshake        = 22
	typeData             = 23
)

const (
	recordHeader = 5
	// maxRecord is the longest body of an encrypted record (RFC 5246 section 6.2.3).
	maxRecord = 1<<14 + 2048
)

// A record is what an observer without keys knows about a TLS record.
type record struct {
	kind   byte
	length int // length excludes the header.
}

// BeginsWithRecord reports whether b begins with the header of a TLS record.
func BeginsWithRecord(b []byte) bool {
	if len(b) < recordHeader {
		return false
	}
	isKnownType := b[0] >= typeChangeCipherSpec && b[0] <= typeData
	isKnownVersion := b[1] == 3 && b[2] <= 3
	return isKnownType && isKnownVersion && binary.BigEndian.Uint16(b[3:]) <= maxRecord
}

// BeginsWithClientHello reports whether b begins with a record that has a ClientHello.
func BeginsWithClientHello(b []byte) bool {
	const clientHello = 1
	return len(b) > recordHeader && b[0] == typeHandshake && b[recordHeader] == clientHello
}

// A recordReader finds the records in one direction of a connection. It reports each record as soon as it
// has the header. Bytes whose header is not in the capture count as one record of data.
type recordReader struct {
	header [recordHeader]byte
	filled int // filled counts the bytes in header.
	body   int // body counts the bytes that remain of the current record.
}

// read appends the records that begin in a segment's payload, which is borrowed for the call.
func (r *recordReader) read(dst []record, b []byte) []record {
	for {
		n := min(r.body, len(b))
		r.body -= n
		b = b[n:]
		n = copy(r.header[r.filled:], b)
		r.filled += n
		b = b[n:]
		if r.filled < recordHeader {
			return dst
		}
		r.filled = 0
		if !BeginsWithRecord(r.header[:]) { // The next segment may begin with a header again.
			return append(dst, record{typeData, min(len(b), maxRecord)})
		}
		r.body = int(binary.BigEndian.Uint16(r.header[3:]))
		dst = append(dst, record{r.header[0], r.body})
	}
}

// skip appends the record that is assumed to begin in a gap of n bytes, if there is room for one.
func (r *recordReader) skip(dst []record, n int) []record {
	if n <= r.body {
		r.body -= n
		return dst
	}
	length := n - r.body + r.filled - recordHeader
	*r = recordReader{}
	if length <= 0 {
		return dst
	}
	return append(dst, record{typeData, min(length, maxRecord)})
}
