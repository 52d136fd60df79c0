package recordcipher

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"

	"golang.org/x/crypto/chacha20"
)

// XOR encrypts or decrypts part of a record without authenticating it. It XORs src with the keystream of the
// record with the given sequence number, starting at byte off of the plaintext, and stores the result in dst.
// nonce is the explicit nonce, and may be nil if NonceLen is 0.
//
// dst and src must have the same length, and must overlap entirely or not at all. The part must lie within the
// first MaxFragment bytes.
func (k *Keys) XOR(dst, src []byte, number uint64, nonce *[ExplicitLen]byte, off int) {
	k.setNonce(number, nonce)
	switch k.suite.aead {
	case aesGCM:
		k.ctr.xorGCM(dst, src, k.nonce[:], off)
	case aesCCM, aesCCM8:
		k.ctr.xorCCM(dst, src, k.nonce[:], off)
	case chaCha20Poly1305:
		k.xorChaCha20(dst, src, off)
	}
}

// counterMode is an AES keystream that can start at any byte of a record. cipher.NewCTR would
// allocate for each piece.
type counterMode struct {
	block           cipher.Block
	counter, stream [aes.BlockSize]byte
}

// xorGCM applies the keystream from byte off of the text, which starts at counter 2 (NIST SP
// 800-38D section 7.1).
func (c *counterMode) xorGCM(dst, src, nonce []byte, off int) {
	clear(c.counter[:])
	copy(c.counter[:], nonce)
	c.xor(dst, src, 2*aes.BlockSize+off)
}

// xorCCM applies the keystream from byte off of the text, which starts at counter 1 (RFC 3610
// section 2.3).
func (c *counterMode) xorCCM(dst, src, nonce []byte, off int) {
	c.counter = [aes.BlockSize]byte{ccmLengthFlag}
	copy(c.counter[1:], nonce)
	c.xor(dst, src, aes.BlockSize+off)
}

// xor applies the keystream from byte off. Two bytes are enough to count a record's blocks.
func (c *counterMode) xor(dst, src []byte, off int) {
	block := uint16(off / aes.BlockSize)
	skip := off % aes.BlockSize
	for len(src) > 0 {
		binary.BigEndian.PutUint16(c.counter[aes.BlockSize-2:], block)
		c.block.Encrypt(c.stream[:], c.counter[:])
		n := subtle.XORBytes(dst, src, c.stream[skip:])
		dst, src = dst[n:], src[n:]
		block++
		skip = 0
	}
}

// xorChaCha20 applies the keystream of ChaCha20-Poly1305 from byte off. Block 0 provides the Poly1305 key, so the
// plaintext starts at block 1 (RFC 8439 section 2.8).
func (k *Keys) xorChaCha20(dst, src []byte, off int) {
	const (
		blockSize = 64
		first     = 1
	)
	c, err := chacha20.NewUnauthenticatedCipher(k.key, k.nonce[:])
	if err != nil {
		panic(err) // Only a wrong key or nonce length fails, and NewKeys rules that out.
	}
	c.SetCounter(uint32(off/blockSize) + first)
	var skipped [blockSize]byte
	skip := skipped[:off%blockSize]
	c.XORKeyStream(skip, skip)
	c.XORKeyStream(dst, src)
}
