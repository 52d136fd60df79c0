package tlsshape

import "sheaf/parsers/tls"

// maxRecord is the longest body of an encrypted record (RFC 5246 section 6.2.3).
const maxRecord = 1<<14 + 2048

// A record is what an observer without keys knows about a TLS record.
type record struct {
	kind   tls.Name
	length int // length excludes the header.
}

// BeginsWithRecord reports whether b begins with the header of a TLS record.
func BeginsWithRecord(b []byte) bool {
	if len(b) < tls.HeadLen {
		return false
	}
	h := tls.Header(b)
	isKnownType := h.Name() >= tls.ChangeCipherSpec && h.Name() <= tls.ApplicationData
	isKnownVersion := h[1] == 3 && h[2] <= 3
	return isKnownType && isKnownVersion && h.FragmentLen() <= maxRecord
}

// BeginsWithClientHello reports whether b begins with a record that has a ClientHello.
func BeginsWithClientHello(b []byte) bool {
	const clientHello = 1
	return len(b) > tls.HeadLen && tls.Name(b[0]) == tls.Handshake && b[tls.HeadLen] == clientHello
}

// A recordReader finds the records in one direction of a connection. It reports each record as soon as it
// has the header. Bytes whose header is not in the capture count as one record of data.
type recordReader struct{ headers tls.HeaderScanner }

// read appends the records that begin in a segment's payload, which is borrowed for the call.
func (r *recordReader) read(dst []record, b []byte) []record {
	for end, h := range r.headers.Scan(b) {
		if !BeginsWithRecord(h[:]) {
			*r = recordReader{} // The next segment may begin with a header again.
			return append(dst, record{tls.ApplicationData, min(len(b)-end, maxRecord)})
		}
		dst = append(dst, record{h.Name(), h.FragmentLen()})
	}
	return dst
}

// skip appends the record that is assumed to begin in a gap of n bytes, if there is room for one.
func (r *recordReader) skip(dst []record, n int) []record {
	length := r.headers.Skip(n) - tls.HeadLen
	if length <= 0 {
		return dst
	}
	return append(dst, record{tls.ApplicationData, min(length, maxRecord)})
}
