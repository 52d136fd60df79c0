package admission

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"

	"sheaf/tunnel/identity"
)

// A Token shows that its sender knows a peer's fingerprint, as WireGuard's mac1
// does for a public key. It is an 8-byte nonce and the first 8 bytes of the
// SHA-256 of the sender's fingerprint and that nonce. It needs no clock and no
// earlier connection, and it does not reveal the sender. An observer can replay
// it, so it only selects a more trusted pool in a [Table].
//
// The nonce is 4 random bytes and a hint, which names one of numGroups groups of keys and so spares
// the listener a hash per peer. The hint is masked with the listener's fingerprint, so a
// listener with another key sees 8 random bytes.
type Token [2 * nonceLen]byte

const (
	nonceLen  = 8
	saltLen   = 4
	numGroups = 1024
)

// NewToken returns a fresh token with which the key f dials a listener.
func NewToken(f, listener identity.Fingerprint) (t Token) {
	rand.Read(t[:saltLen])
	binary.BigEndian.PutUint32(t[saltLen:], groupOf(f)^t.mask(listener))
	sum := t.sum(f)
	copy(t[nonceLen:], sum[:])
	return t
}

// Hint returns the group of the sender's key, if the token has a hint for this listener.
func (t Token) Hint(listener identity.Fingerprint) (group uint32, ok bool) {
	group = binary.BigEndian.Uint32(t[saltLen:]) ^ t.mask(listener)
	return group, group < numGroups
}

func (t Token) mask(listener identity.Fingerprint) uint32 {
	sum := sha256.Sum256(append(listener[:], t[:saltLen]...))
	return binary.BigEndian.Uint32(sum[:])
}

func groupOf(f identity.Fingerprint) uint32 { return uint32(binary.BigEndian.Uint16(f[:])) % numGroups }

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
