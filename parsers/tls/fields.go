package tls

import "sheaf/parsers"

// Handshake messages are nearly the same for all connections to a server, except for their random fields. Each
// random field gets its own span, which is never compared, so that the constant parts between them match exactly
// (RFC 8446 section 4, RFC 5246 section 7.4).
//
//	ClientHello  01 length(3) 0303 | random | length | session id | suites ... | key share | ...

// A Dissector splits the handshake messages of one direction into random and constant spans. Its zero value is at
// the start of a message. Malformed input is split at arbitrary positions, which does no harm.
type Dissector struct {
	TLS13 bool // selects the TLS 1.3 format of NewSessionTicket
	// Ticket is the start and end offset, in the input of the last Cut, of the ticket with which a client resumes
	// a session. Both are 0 if that input had no complete ticket.
	Ticket [2]int

	message    byte   // the type of the current message
	left       int    // bytes of the message body that remain
	ext        int    // bytes of the current extension that remain
	at         int    // bytes of the message seen so far
	index      byte   // the number of the message's next span
	field      field  // the current field, or the last one between fields
	rest       int    // bytes of the current field that remain
	number     uint32 // the field's value, for fields of up to four bytes
	ticketRest int    // the length of the ticket after its key name
}

// Types of handshake messages.
const (
	typeClientHello       = 1
	typeServerHello       = 2
	typeNewSessionTicket  = 4
	typeServerKeyExchange = 12
	typeCertificateVerify = 15
	typeClientKeyExchange = 16
	typeFinished          = 20
)

// Extensions whose content is random (RFC 8446 section 4.2, RFC 5077 section 3.2).
const (
	extSessionTicket = 35
	extPreSharedKey  = 41
	extKeyShare      = 51
)

// A field identifies a part of a handshake message. It is the Dissector's parser state.
type field uint8

const (
	fieldNone field = iota
	fieldHead       // type and length of a message
	fieldVersion
	fieldRandom
	fieldSessionLen
	fieldSession
	fieldSuitesLen
	fieldSuites
	fieldMethodsLen
	fieldMethods // compression methods; in a ServerHello, the suite and the method
	fieldExtsLen
	fieldExtHead
	fieldExt // an extension's non-random content; all fields from here to fieldTicket12 are inside an extension
	fieldSharesLen
	fieldShareHead
	fieldShare
	fieldIdentityHead // the length of the PSK identity list, and of its first identity
	fieldIdentity     // a PSK identity and its obfuscated ticket age
	fieldBinderHead
	fieldBinder
	fieldTicket12 // the content of the session_ticket extension
	fieldLifetime // the lifetime in a NewSessionTicket
	fieldAge
	fieldNonceLen
	fieldNonce
	fieldTicketLen
	fieldTicketKey
	fieldTicket
	fieldCurve
	fieldPointLen
	fieldPoint
	fieldScheme
	fieldSignature
	fieldVerify // the whole body of a Finished
	fieldRest   // the rest of a message
	numFields
)

// random marks the fields whose content is unpredictable.
var random = [numFields]bool{
	fieldRandom: true, fieldSession: true, fieldShare: true, fieldIdentity: true, fieldBinder: true,
	fieldTicket12: true, fieldAge: true, fieldTicket: true, fieldPoint: true, fieldSignature: true, fieldVerify: true,
}

// A step gives the next field and its size. bytes is either a fixed size, or len8 or len16 to take the size from
// the last one or two bytes of the previous field.
type step struct {
	field field
	bytes int
}

const (
	len8       = -1
	len16      = -2
	ticketRest = -3 // the rest of the ticket after its key name
)

// ticketKeyLen is the length of the key name at the start of a ticket, as RFC 5077 section 4 recommends and
// OpenSSL implements. The name stays the same for hours, so it is not treated as random. For tickets without one,
// as in crypto/tls, this costs a byte or two.
const ticketKeyLen = 16

// steps gives the successor of each field whose successor does not depend on the message.
var steps = [numFields]step{
	fieldVersion:      {fieldRandom, RandomLen},
	fieldRandom:       {fieldSessionLen, 1},
	fieldSessionLen:   {fieldSession, len8},
	fieldSuitesLen:    {fieldSuites, len16},
	fieldSuites:       {fieldMethodsLen, 1},
	fieldMethodsLen:   {fieldMethods, len8},
	fieldMethods:      {fieldExtsLen, 2},
	fieldExtsLen:      {fieldExtHead, 4},
	fieldSharesLen:    {fieldShareHead, 4},
	fieldShareHead:    {fieldShare, len16},
	fieldShare:        {fieldShareHead, 4},
	fieldIdentityHead: {fieldIdentity, len16},
	fieldIdentity:     {fieldBinderHead, 3},
	fieldBinderHead:   {fieldBinder, len8},
	fieldAge:          {fieldNonceLen, 1},
	fieldNonceLen:     {fieldNonce, len8},
	fieldNonce:        {fieldTicketLen, 2},
	fieldTicketLen:    {fieldTicketKey, len16},
	fieldTicketKey:    {fieldTicket, ticketRest},
	fieldCurve:        {fieldPointLen, 1},
	fieldPointLen:     {fieldPoint, len8},
	fieldPoint:        {fieldScheme, 4},
	fieldScheme:       {fieldSignature, len16},
}

const ageLen = 4 // the obfuscated_ticket_age after a PSK identity, RFC 8446 section 4.2.11

const handshakeHead = 4 // type(1) length(3), RFC 8446 section 4

// Cut appends the spans of the next handshake bytes to dst. id is the ProtocolID of TLS.
func (d *Dissector) Cut(id parsers.ProtocolID, b []byte, dst []parsers.Span) []parsers.Span {
	first := len(dst)
	all := len(b)
	d.Ticket = [2]int{}
	for len(b) > 0 {
		for d.rest == 0 {
			d.next()
			if at := all - len(b); d.field == fieldIdentity && d.rest > ageLen && d.rest <= len(b) {
				d.Ticket = [2]int{at, at + d.rest - ageLen}
			}
		}
		if d.at == 0 {
			d.message = b[0]
			d.index = 0
		}
		n := min(d.rest, len(b))
		dst = d.span(id, n, dst, first)
		for _, c := range b[:min(n, 4)] {
			d.number = d.number<<8 | uint32(c)
		}
		d.advance(n)
		b = b[n:]
	}
	return dst
}

// span appends a span for n bytes of the current field. If neither the field nor the previous span is random, it
// extends that span instead.
func (d *Dissector) span(id parsers.ProtocolID, n int, dst []parsers.Span, first int) []parsers.Span {
	if last := len(dst) - 1; last >= first && d.at > 0 && !random[d.field] && !dst[last].Encrypted {
		dst[last].Len += n
		dst[last].Body = dst[last].Len
		return dst
	}
	key := [2]byte{d.message, d.index}
	d.index++
	return append(dst, parsers.Span{
		Len: n, At: d.at, Protocol: id, Name: uint8(Handshake), Class: parsers.ClassUrgent, Encrypted: random[d.field],
		Key: parsers.MessageKey(id, uint8(Handshake), key[:], len(key)), Body: n,
	})
}

// advance consumes n bytes of the current field.
func (d *Dissector) advance(n int) {
	d.at += n
	d.rest -= n
	if d.field != fieldHead {
		d.left -= n
		d.ext = max(d.ext-n, 0)
	}
}

// next moves to the field after the one that has ended. Fields may be empty, but repeated calls always make
// progress, because the end of a message leads to the next message's header.
func (d *Dissector) next() {
	if d.field == fieldHead {
		d.left = int(d.number & 0xffffff)
	}
	s := steps[d.field]
	switch {
	case d.field == fieldNone, d.field != fieldHead && d.left == 0:
		d.at = 0
		d.ext = 0
		d.field = fieldHead
		d.rest = handshakeHead
		d.number = 0
		return
	case d.field == fieldHead:
		s = d.begin()
	case d.field == fieldSession && d.message == typeServerHello:
		s = step{fieldMethods, 3}
	case d.field == fieldSession:
		s = step{fieldSuitesLen, 2}
	case d.field == fieldLifetime && d.TLS13:
		s = step{fieldAge, 4}
	case d.field == fieldLifetime:
		s = step{fieldTicketLen, 2}
	case d.field == fieldExtHead:
		s = d.extension()
	case d.ext > 0 && (s.field == fieldNone || d.field == fieldBinder):
		s = step{fieldExt, d.ext}
	case d.ext == 0 && d.field >= fieldExt && d.field <= fieldTicket12:
		// The extension has ended, even if only after the group, as in a HelloRetryRequest.
		s = step{fieldExtHead, 4}
	case s.field == fieldNone:
		s = step{fieldRest, d.left}
	}
	d.enter(s)
}

// enter starts the field s, and clamps its size to the rest of the message and of the extension.
func (d *Dissector) enter(s step) {
	switch s.bytes {
	case len8:
		s.bytes = int(d.number & 0xff)
	case len16:
		s.bytes = int(d.number & 0xffff)
	case ticketRest:
		s.bytes = d.ticketRest
	}
	switch s.field {
	case fieldIdentity:
		s.bytes += ageLen
	case fieldTicketKey:
		d.ticketRest = s.bytes
		s.bytes = min(s.bytes, ticketKeyLen)
		d.ticketRest -= s.bytes
	}
	if d.ext > 0 {
		s.bytes = min(s.bytes, d.ext)
	}
	d.field = s.field
	d.rest = min(s.bytes, d.left)
	d.number = 0
}

// begin returns the first field of a message.
func (d *Dissector) begin() step {
	switch d.message {
	case typeClientHello, typeServerHello:
		return step{fieldVersion, 2}
	case typeNewSessionTicket:
		return step{fieldLifetime, 4}
	case typeServerKeyExchange:
		return step{fieldCurve, 3}
	case typeCertificateVerify:
		return step{fieldScheme, 4}
	case typeClientKeyExchange:
		return step{fieldPointLen, 1}
	case typeFinished:
		return step{fieldVerify, d.left}
	}
	return step{fieldRest, d.left}
}

// extension returns the first field of an extension.
func (d *Dissector) extension() step {
	d.ext = int(d.number & 0xffff)
	switch kind := d.number >> 16; {
	case d.ext == 0:
		return step{fieldExtHead, 4}
	case kind == extKeyShare && d.message == typeClientHello:
		return step{fieldSharesLen, 2}
	case kind == extKeyShare:
		return step{fieldShareHead, 4}
	case kind == extPreSharedKey && d.message == typeClientHello:
		return step{fieldIdentityHead, 4}
	case kind == extSessionTicket:
		return step{fieldTicket12, d.ext}
	}
	return step{fieldExt, d.ext}
}
