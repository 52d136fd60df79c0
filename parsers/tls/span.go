package tls

import "sheaf/parsers"

// RecordSpan returns a span for n bytes of a record that stays undecrypted, in a payload whose other records are
// decrypted. protected is true if the bytes are ciphertext, and start is true if they are the first bytes of the
// record.
func RecordSpan(id parsers.ProtocolID, contentType uint8, n int, protected, start bool) parsers.Span {
	sp := parsers.Span{
		Len: n, Protocol: id, Name: contentType, Class: parsers.ClassUrgent, Encrypted: protected,
		Key: parsers.MessageKey(id, contentType, nil, 0),
	}
	if protected {
		sp.Class = parsers.ClassData
	}
	if !start {
		sp.At = 1
	}
	return sp
}
