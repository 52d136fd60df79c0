package recordcipher

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"

	"golang.org/x/crypto/chacha20poly1305"
)

// These are the sizes of the parts of a record, in bytes:
//
//	type(1) version(2) length(2) nonce(NonceLen) ciphertext tag(TagLen)
const (
	HeadLen = 5

	// TagLen applies to all suites except CCM_8, which has ShortTagLen (RFC 6655 section 6.1).
	TagLen      = 16
	ShortTagLen = 8

	// MaxFragment is the longest record body. RFC 8446 section 5.2 allows 256 bytes beyond the content, and the
	// AEAD suites of TLS 1.2 need 24.
	MaxFragment = 1<<14 + 256
)

var (
	// ErrSuite means that a cipher suite is not supported.
	ErrSuite = errors.New("unsupported cipher suite")
	// ErrSecret means that a secret has the wrong length for its cipher suite.
	ErrSecret = errors.New("secret has the wrong length for its cipher suite")
	// ErrNoUpdate means that keys cannot be updated, because TLS 1.2 has no KeyUpdate.
	ErrNoUpdate = errors.New("TLS 1.2 has no key update")
)

// Keys encrypt and decrypt the records of one direction of a connection. In TLS 1.3 they correspond to one traffic
// secret. They are not safe for concurrent use, even for decryption.
type Keys struct {
	suite    *Suite
	explicit int // length of the explicit nonce in each record
	tagLen   int
	material []byte // an owned copy of the input to NewKeys
	key      []byte // the ChaCha20 key, owned; nil with AES
	aead     cipher.AEAD
	ctr      counterMode // unused with ChaCha20
	iv       [nonceLen]byte

	// These buffers are passed to the ciphers through interfaces, so as local variables they would escape to the
	// heap.
	nonce [nonceLen]byte
	aad   [13]byte // additional data (RFC 5246 section 6.2.3.3); TLS 1.3 uses only five bytes
}

// NewKeys derives a suite's keys from key material, which is borrowed for the call. In TLS 1.3 the material is the
// traffic secret (RFC 8446 section 7.3). In TLS 1.2 it is the write key followed by the write IV, as returned by
// Derive12. The error is ErrSuite or ErrSecret.
func NewKeys(p *Suite, material []byte) (*Keys, error) {
	k := new(Keys)
	if err := k.Init(p, material); err != nil {
		return nil, err
	}
	return k, nil
}

// Init is like [NewKeys] for keys that are part of another value. They must not be copied afterwards.
func (k *Keys) Init(p *Suite, material []byte) error {
	switch {
	case p == nil:
		return ErrSuite
	case len(material) != p.SecretLen():
		return ErrSecret
	}
	*k = Keys{suite: p, explicit: p.explicit(), tagLen: p.TagLen(), material: append([]byte(nil), material...)}
	key := k.material[:p.keyLen:p.keyLen]
	iv := k.material[p.keyLen:]
	if p.TLS13 {
		var err error
		if key, iv, err = p.traffic(k.material); err != nil {
			return err
		}
	}
	copy(k.iv[:], iv)
	return k.prepare(key)
}

// prepare creates the ciphers and takes ownership of key.
func (k *Keys) prepare(key []byte) (err error) {
	if k.suite.aead == chaCha20Poly1305 {
		k.key = key
		k.aead, err = chacha20poly1305.New(key)
		return err
	}
	if k.ctr.block, err = aes.NewCipher(key); err != nil {
		return err
	}
	if k.suite.aead == aesGCM {
		k.aead, err = cipher.NewGCM(k.ctr.block)
	} else {
		k.aead = &ccm{ctr: &k.ctr, tagLen: k.tagLen}
	}
	if k.suite.TLS13 { // In TLS 1.2 the key is part of k.material, which is still needed.
		clear(key)
	}
	return err
}

// Material returns the key material that was passed to NewKeys. It is borrowed until Clear.
func (k *Keys) Material() []byte { return k.material }

// NonceLen returns the length of the explicit nonce in each record: 8 in TLS 1.2 with AES, and 0 otherwise.
func (k *Keys) NonceLen() int { return k.explicit }

// TagLen returns the length of the authentication tag in each record.
func (k *Keys) TagLen() int { return k.tagLen }

// Overhead returns how many bytes longer a record is than its inner plaintext.
func (k *Keys) Overhead() int { return HeadLen + k.explicit + k.tagLen }

// Clear overwrites the secrets and releases the ciphers. The standard library cannot overwrite its own copies, so
// those remain until they are garbage collected. Afterwards only the lengths and Clear may be
// called.
func (k *Keys) Clear() {
	clear(k.material)
	clear(k.key)
	clear(k.iv[:])
	clear(k.nonce[:])
	k.material = nil
	k.key = nil
	k.aead = nil
	k.ctr = counterMode{}
}

// setNonce computes a record's nonce in k.nonce. explicit may be nil if NonceLen is 0.
func (k *Keys) setNonce(number uint64, explicit *[ExplicitLen]byte) {
	k.nonce = k.iv
	if k.explicit > 0 {
		copy(k.nonce[saltLen:], explicit[:])
		return
	}
	for i := range 8 { // RFC 8446 section 5.3, RFC 7905 section 2
		k.nonce[nonceLen-1-i] ^= byte(number >> (8 * i))
	}
}
