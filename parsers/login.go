package parsers

import "bytes"

// Logins describes the messages of a protocol that carry credentials. The encoder keeps their secrets out of the
// compression state that flows share. Both functions are nil in a protocol without credentials.
type Logins struct {
	// Has reports whether a span belongs to such a message.
	Has func(*Span) bool
	// Read finds the secrets of the message that l.Bytes begins with, as far as it has arrived. There is at least
	// one byte. The result is Invalid if the bytes do not begin a login of this protocol.
	Read func(l *Login) Outcome
}

// LoginTypes returns a [Logins.Has] for the given message types.
func LoginTypes[N ~uint8](names ...N) func(*Span) bool {
	var isLogin [256]bool
	for _, n := range names {
		isLogin[n] = true
	}
	return func(sp *Span) bool { return isLogin[sp.Name] }
}

// IsLogin reports whether a span belongs to a message that may carry credentials.
func (reg *Registry) IsLogin(sp *Span) bool {
	return reg.HasLogins(sp.Protocol) && reg.protocols[sp.Protocol].Logins.Has(sp)
}

// HasLogins reports whether a protocol has messages with credentials.
func (reg *Registry) HasLogins(id ProtocolID) bool {
	return int(id) < len(reg.protocols) && reg.protocols[id].Logins.Has != nil
}

// ReadLogin fills l with the secrets of the message that b begins with. If id is Opaque, it tries all protocols.
func (reg *Registry) ReadLogin(id ProtocolID, b []byte, l *Login) Outcome {
	if len(b) == 0 {
		return Invalid
	}

	for i := range reg.protocols {
		if !reg.HasLogins(ProtocolID(i)) || (id != Opaque && id != ProtocolID(i)) {
			continue
		}

		*l = Login{Bytes: b, Protocol: ProtocolID(i), Secrets: l.Secrets[:0]}
		if v := reg.protocols[i].Logins.Read(l); v != Invalid {
			return v
		}
	}
	return Invalid
}

// A Login reads a message with credentials, of which only the start may have arrived. Its methods accept any offset.
// What is past the end of Bytes reads as zero, and holds no secret.
type Login struct {
	Bytes []byte // Bytes is borrowed from the caller of ReadLogin.
	At    int    // At is the offset of the next field.

	Protocol ProtocolID // Protocol is the one that reads the message.

	User    []byte   // User is the name to which the secrets belong, or nil. It is a part of Bytes.
	Secrets []Secret // Secrets are in order and do not overlap.
	IsLast  bool     // IsLast is set if no further message is needed to log in.
}

// A Secret is the position of a password or a token in a login. It may extend past the bytes that have arrived.
type Secret struct{ From, To int }

const (
	// maxSecrets bounds the secrets of a login. The last one grows to include any further ones.
	maxSecrets = 8
	// maxField bounds a length that Number returns, so that offsets cannot overflow.
	maxField = 1 << 24
)

// IsCut reports whether the fields so far extend past the bytes that have arrived.
func (l *Login) IsCut() bool { return l.At > len(l.Bytes) }

// Take returns the next n bytes, or those of them that have arrived.
func (l *Login) Take(n int) []byte {
	from := min(l.At, len(l.Bytes))
	l.At += n
	return l.Bytes[from:min(l.At, len(l.Bytes))]
}

// Number reads a number of up to four bytes in network byte order.
func (l *Login) Number(size int) int {
	v := uint32(0)
	for _, c := range l.Take(size) {
		v = v<<8 | uint32(c)
	}
	if l.IsCut() {
		return 0
	}
	return int(min(v, maxField))
}

// Line returns the next line without its line ending. A line that has not ended leaves the Login cut.
func (l *Login) Line() []byte {
	rest := l.Bytes[min(l.At, len(l.Bytes)):]
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	l.At += len(line) + 1
	return bytes.TrimSuffix(line, []byte("\r"))
}

// Hide marks the bytes from one offset up to another as a secret. Calls must be in order of offset.
func (l *Login) Hide(from, to int) {
	if from >= min(to, len(l.Bytes)) {
		return
	}

	// Parts of a token rarely change. As secrets of their own, they need not be sent again with each new token.
	secret := l.Bytes[from:min(to, len(l.Bytes))]
	at := 0
	for _, edge := range tokenEdges(secret) {
		if edge > at && edge < len(secret) {
			l.add(from+at, from+edge)
			at = edge
		}
	}
	l.add(from+at, to)
}

func (l *Login) add(from, to int) {
	if len(l.Secrets) == maxSecrets {
		l.Secrets[maxSecrets-1].To = to
		return
	}
	l.Secrets = append(l.Secrets, Secret{from, to})
}

// HideNext marks the next n bytes as a secret.
func (l *Login) HideNext(n int) {
	l.Hide(l.At, l.At+n)
	l.At += n
}

// HideValue marks the end of the line that Line has just returned, which began at the given offset.
func (l *Login) HideValue(lineAt int, line, value []byte) {
	end := lineAt + len(line)
	from := end - len(value)
	if l.IsCut() {
		end = l.At
	}
	l.Hide(from, end)
}

// HideSASL marks the next n bytes, which hold a client's SASL response. In that of PLAIN, only the password is secret
// (RFC 4616 section 2).
func (l *Login) HideSASL(n int) {
	from := l.At
	response := l.Take(n)

	_, rest, _ := bytes.Cut(response, []byte{0})
	if user, password, _ := bytes.Cut(rest, []byte{0}); len(password) > 0 && isText(response[:len(response)-len(password)]) {
		l.User = user
		from += len(response) - len(password)
	}
	l.Hide(from, l.At)
}

// isText reports whether b has only printable ASCII and zeros, unlike a binary token.
func isText(b []byte) bool {
	return !bytes.ContainsFunc(b, func(r rune) bool { return r != 0 && (r < ' ' || r > '~') })
}

// End returns the Outcome of a message that has the given size, once its secrets have been read.
func (l *Login) End(size int) Outcome {
	switch {
	case len(l.Bytes) < size:
		return NeedMore
	case l.At > size:
		return Invalid
	}
	return Complete
}
