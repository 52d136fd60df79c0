package datagram

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/tls"
	"encoding/binary"

	"golang.org/x/crypto/chacha20poly1305"
)

const (
	// TagLen is what sealing adds to a payload.
	TagLen = 16
	// maxForged is the number of authentication failures after which a cipher accepts nothing
	// more (RFC 9001 section 6.6).
	maxForged = 1 << 36
)

// A Cipher protects one kind of datagram in one direction of one lane. A datagram's number is
// its nonce, so a number must never be sealed with two different contents.
type Cipher struct {
	session       Session
	label         string
	phaseBits     int
	fromInitiator bool

	phases [2]keyPhase // A window of numbers spans at most two phases.
	nonce  [12]byte
	forged uint64
}

type keyPhase struct {
	number uint64
	aead   cipher.AEAD
	iv     []byte
}

// NewCipher returns a cipher whose keys are exported from the TLS session with a label (RFC 8446
// section 7.5). A number's bits above phaseBits select its key.
func NewCipher(s Session, label string, phaseBits int, fromInitiator bool) *Cipher {
	return &Cipher{session: s, label: label, phaseBits: phaseBits, fromInitiator: fromInitiator}
}

// Seal appends the encrypted payload to dst, and authenticates the header with it. The payload may
// start exactly where dst ends.
func (c *Cipher) Seal(dst, header, payload []byte, number uint64) ([]byte, error) {
	aead, err := c.prepare(number)
	if err != nil {
		return dst, err
	}
	return aead.Seal(dst, c.nonce[:], payload, header), nil
}

// Open appends the decrypted payload to dst.
func (c *Cipher) Open(dst, header, sealed []byte, number uint64) ([]byte, error) {
	if c.forged >= maxForged {
		return nil, ErrInvalid
	}
	aead, err := c.prepare(number)
	if err != nil {
		return nil, err
	}
	if dst, err = aead.Open(dst, c.nonce[:], sealed, header); err != nil {
		c.forged++
	}
	return dst, err
}

// prepare returns the key for a number and makes its nonce, as in RFC 8446 section 5.3.
func (c *Cipher) prepare(number uint64) (_ cipher.AEAD, err error) {
	phase := number >> c.phaseBits
	p := &c.phases[phase%2]
	if p.aead == nil || p.number != phase {
		if *p, err = c.derive(phase); err != nil {
			return nil, err
		}
	}
	copy(c.nonce[:], p.iv)
	binary.BigEndian.PutUint64(c.nonce[4:], binary.BigEndian.Uint64(p.iv[4:])^number)
	return p.aead, nil
}

func (c *Cipher) derive(phase uint64) (keyPhase, error) {
	context := []byte{0}
	if c.fromInitiator {
		context[0] = 1
	}
	context = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(context, c.session.Stream), phase)
	secret, err := c.session.Export(c.label, context, 32+len(c.nonce))
	if err != nil {
		return keyPhase{}, err
	}
	aead, err := newAEAD(c.session.Suite, secret[:32])
	return keyPhase{phase, aead, secret[32:]}, err
}

func newAEAD(suite uint16, key []byte) (cipher.AEAD, error) {
	if suite == tls.TLS_CHACHA20_POLY1305_SHA256 {
		return chacha20poly1305.New(key)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}
