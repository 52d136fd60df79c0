package kafka

import (
	"encoding/binary"

	"sheaf/parsers"
)

// A Field is the position of one field in a message.
type Field struct {
	Off, Len int // from the message's first byte; Len is 0 if the field is absent
}

// Bytes returns the field's bytes, borrowed from the message that it was parsed from.
func (f Field) Bytes(message []byte) []byte { return message[f.Off : f.Off+f.Len] }

// A Batch is one record batch or, in the older formats, one message, which may wrap compressed messages.
type Batch struct {
	Field
	Magic   uint8 // 2 for a batch, 0 and 1 for messages
	Codec   uint8 // 0 for none, then gzip, snappy, lz4, zstd
	Records int   // the record count from the batch header; 1 for a message
}

// A Message is one parsed request or response.
type Message struct {
	Name        Name
	Version     uint16 // the API version of a request
	Correlation uint32
	Length      int   // bytes of the whole message
	Client      Field // client ID
	Topic       Field // the first topic of Produce and Fetch
	Body        int   // offset of the first byte after the parsed fields
	Batches     []Batch
}

// Parse parses the message at the start of b and returns its size. If response is false, the message is parsed as
// a request if possible, and otherwise as a response. The error is parsers.ErrCut if b ends inside the message,
// and otherwise a *parsers.Error.
func Parse(b []byte, response bool) (Message, int, error) {
	s := unknown
	if response {
		s = responses
	}
	var hdr header
	if bad := parseHeader(b, s, &hdr); bad != ok {
		return Message{}, 0, bad.err(hdr.name, hdr.body)
	}
	if len(b) < hdr.size {
		return Message{}, 0, parsers.ErrCut
	}
	m := Message{
		Name: hdr.name, Version: hdr.version, Correlation: binary.BigEndian.Uint32(b[hdr.id:]), Length: hdr.size,
		Client: Field{hdr.client.off, hdr.client.len}, Topic: Field{hdr.topic.off, hdr.topic.len}, Body: hdr.body,
	}
	if hdr.name == Produce && hdr.topic.len > 0 {
		r := reader{b: b[:hdr.size], at: hdr.body, size: hdr.size}
		m.partitions(&r)
		if r.bad != ok {
			return Message{}, 0, r.bad.err(hdr.name, r.at)
		}
	}
	return m, hdr.size, nil
}

// partitions reads the partitions of a Produce request's first topic.
func (m *Message) partitions(r *reader) {
	compact := m.Version >= produceCompact
	for range r.count(compact) {
		r.u32() // partition
		n := bounded(r.u32n(compact))
		if !r.skip(n) {
			return
		}
		m.batches(r, r.at-n)
		if (compact && r.tags()) || r.bad != ok {
			return
		}
	}
}

// u32n reads the length of a nullable byte array. It returns 0 for null.
func (r *reader) u32n(compact bool) uint32 {
	if compact {
		return max(r.uvarint(), 1) - 1
	}
	if n := r.u32(); n != 1<<32-1 {
		return n
	}
	return 0
}

// batches reads the record batches of one partition, which occupy r.b[at:r.at].
func (m *Message) batches(r *reader, at int) {
	const (
		prefix  = 12 // offset and length
		magicAt = 16
		least   = 26 // the minimum size of an old-format message
		least2  = 61 // the minimum size of a record batch
	)
	for at < r.at {
		b := r.b[at:r.at]
		if len(b) < least {
			r.bad = faultBatch
			return
		}
		n := int64(prefix) + int64(binary.BigEndian.Uint32(b[8:]))
		batch := Batch{Field: Field{at, int(n)}, Magic: b[magicAt], Codec: b[magicAt+1] & 7, Records: 1}
		if batch.Magic == 2 && len(b) >= least2 {
			batch.Codec = b[22] & 7
			batch.Records = int(binary.BigEndian.Uint32(b[57:]))
		}
		if n > int64(len(b)) || n < least || batch.Magic > 2 || (batch.Magic == 2 && n < least2) {
			r.bad = faultBatch
			return
		}
		m.Batches = append(m.Batches, batch)
		at += int(n)
	}
}
