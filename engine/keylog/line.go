package keylog

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"

	"sheaf/engine/aggregate/seal"
	"sheaf/internal/base/usertext"
)

// A label says what a secret is for.
type label int

const (
	master label = iota // This is the TLS 1.2 master secret.
	clientHandshake
	serverHandshake
	clientTraffic
	serverTraffic
	numLabels
)

// labelOf returns the label with the given name. It returns false for labels
// that sheaf does not need: exporters, 0-RTT, Encrypted Client Hello and future
// ones (RFC 9850 section 2).
func labelOf(name []byte) (label, bool) {
	switch string(name) {
	case "CLIENT_RANDOM":
		return master, true
	case "CLIENT_HANDSHAKE_TRAFFIC_SECRET":
		return clientHandshake, true
	case "SERVER_HANDSHAKE_TRAFFIC_SECRET":
		return serverHandshake, true
	case "CLIENT_TRAFFIC_SECRET_0":
		return clientTraffic, true
	case "SERVER_TRAFFIC_SECRET_0":
		return serverTraffic, true
	}
	return 0, false
}

// Lengths of secrets, in bytes.
const (
	masterLen    = 48 // RFC 5246 section 8.1
	sha256Len    = 32 // A traffic secret is as long as the cipher suite's hash.
	sha384Len    = 48
	maxSecretLen = 48
)

// A secret holds one TLS secret. Its length n is zero until the secret is
// known.
type secret struct {
	n     uint8
	bytes [maxSecretLen]byte
}

// copy returns a copy that the caller owns, or nil if the secret is unknown.
func (s *secret) copy() []byte {
	if s.n == 0 {
		return nil
	}
	return append([]byte(nil), s.bytes[:s.n]...)
}

// An entry is a parsed line of a key log.
type entry struct {
	random [seal.RandomLen]byte
	label  label
	secret secret
}

// These errors describe a bad line. They never quote it, because it may hold a secret.
var (
	errFields  = errors.New("expected a label in capitals, a client random and a secret")
	errRandom  = errors.New("the client random must have 64 hexadecimal digits")
	errSecret  = errors.New("the secret must have 96 hexadecimal digits, or in TLS 1.3 either 64 or 96")
	errUTF16   = errors.New("the file is in UTF-16; save it as UTF-8")
	errTooLong = fmt.Errorf("it is longer than %d bytes", maxLine)
)

// parseLine parses a line without its terminator into e (RFC 9850 section 2).
// It leaves the secret empty for a blank line, a comment or a label that is not
// needed. The caller must zero e, even after an error.
func parseLine(line []byte, e *entry) error {
	// Files that were concatenated can have a byte-order mark on any line.
	err := parseFields(bytes.TrimPrefix(line, []byte(usertext.BOM)), e)
	switch {
	case err == nil:
		return nil
	case usertext.IsUTF16(line):
		return errUTF16
	}
	return usertext.Explain(err, string(line))
}

func parseFields(line []byte, e *entry) error {
	name, line := cutField(line)
	random, line := cutField(line)
	value, line := cutField(line)
	extra, _ := cutField(line)
	l, needed := labelOf(name)
	n := hex.DecodedLen(len(value))
	switch {
	case len(name) == 0 || name[0] == '#':
		return nil
	case !isName(name) || len(random) == 0:
		return errFields
	case !needed:
		return nil
	case len(extra) > 0:
		return errFields
	case !decodeHex(e.random[:], random):
		return errRandom
	case l == master && n != masterLen, n != sha256Len && n != sha384Len, !decodeHex(e.secret.bytes[:n], value):
		return errSecret
	}
	e.label = l
	e.secret.n = uint8(n)
	return nil
}

// cutField returns the first field of b, which spaces or tabs delimit, and the text after it.
func cutField(b []byte) (field, rest []byte) {
	b = bytes.TrimLeft(b, " \t")
	if i := bytes.IndexAny(b, " \t"); i >= 0 {
		return b[:i], b[i:]
	}
	return b, nil
}

// decodeHex reports whether text is hexadecimal and fills dst exactly.
func decodeHex(dst, text []byte) bool {
	if len(text) != hex.EncodedLen(len(dst)) {
		return false
	}
	_, err := hex.Decode(dst, text)
	return err == nil
}

// isName reports whether b looks like a label. Registered labels consist of
// capitals, digits and underscores (RFC 9850 section 4.2).
func isName(b []byte) bool {
	for _, c := range b {
		if (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '_' {
			return false
		}
	}
	return len(b) > 0
}
