package admission

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"

	"sheaf/tunnel/internal/identity"
)

// A Token shows that its sender knows a peer's fingerprint, as WireGuard's mac1 does for a
// public key. It is an 8-byte nonce and the first 8 bytes of the SHA-256 of the sender's
// fingerprint and that nonce. It needs no clock and no earlier connection, and it does not
// reveal the sender. An observer can replay it, so it earns only a better place in a [Table].
type Token [2 * nonceLen]byte

const nonceLen = 8

// NewToken returns a fresh token for a fingerprint.
func NewToken(f identity.Fingerprint) (t Token) {
	rand.Read(t[:nonceLen])
	sum := t.sum(f)
	copy(t[nonceLen:], sum[:])
	return t
}

// TokenIn returns the token among the protocols that a ClientHello offers: the second one.
func TokenIn(protocols []string) (t Token, ok bool) {
	if len(protocols) < 2 || len(protocols[1]) != 2*len(t) {
		return t, false
	}
	_, err := hex.Decode(t[:], []byte(protocols[1]))
	return t, err == nil
}

// String returns the token as it is offered in a ClientHello.
func (t Token) String() string { return hex.EncodeToString(t[:]) }

// Matches reports whether the token was made for a fingerprint.
func (t Token) Matches(f identity.Fingerprint) bool {
	sum := t.sum(f)
	return subtle.ConstantTimeCompare(sum[:nonceLen], t[nonceLen:]) == 1
}

func (t Token) sum(f identity.Fingerprint) [sha256.Size]byte {
	var b [len(f) + nonceLen]byte
	copy(b[copy(b[:], f[:]):], t[:nonceLen])
	return sha256.Sum256(b[:])
}
