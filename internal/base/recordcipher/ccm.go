package recordcipher

import (
	"crypto/aes"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"slices"
)

// ccm is AES-CCM (RFC 3610) with the parameters of TLS: a 12-byte nonce, a text below 64 KiB,
// and 1 to 14 bytes of additional data. The standard library has no CCM.
type ccm struct {
	ctr    *counterMode
	tagLen int
	mac    [aes.BlockSize]byte // This scratch block would escape if it were a local variable.
}

// ccmLengthFlag is the flag for a three-byte length field, which a 12-byte nonce leaves.
const ccmLengthFlag = 3 - 1

var errTag = errors.New("wrong authentication tag")

func (c *ccm) NonceSize() int { return nonceLen }
func (c *ccm) Overhead() int  { return c.tagLen }

// Seal implements cipher.AEAD.
func (c *ccm) Seal(dst, nonce, plaintext, additional []byte) []byte {
	tag := c.tag(nonce, plaintext, additional)
	out := slices.Grow(dst, len(plaintext)+len(tag))[:len(dst)+len(plaintext)]
	c.ctr.xorCCM(out[len(dst):], plaintext, nonce, 0)
	return append(out, tag...)
}

// Open implements cipher.AEAD.
func (c *ccm) Open(dst, nonce, ciphertext, additional []byte) ([]byte, error) {
	n := len(ciphertext) - c.tagLen
	if n < 0 {
		return nil, errTag
	}
	out := slices.Grow(dst, n)[:len(dst)+n]
	plaintext := out[len(dst):]
	c.ctr.xorCCM(plaintext, ciphertext[:n], nonce, 0)
	if subtle.ConstantTimeCompare(c.tag(nonce, plaintext, additional), ciphertext[n:]) != 1 {
		clear(plaintext)
		return nil, errTag
	}
	return out, nil
}

// tag returns the encrypted CBC-MAC (RFC 3610 section 2.2). It is borrowed until the next call.
func (c *ccm) tag(nonce, plaintext, additional []byte) []byte {
	const hasAdditional = 1 << 6
	var head [2 * aes.BlockSize]byte
	head[0] = hasAdditional | byte(c.tagLen-2)/2<<3 | ccmLengthFlag
	copy(head[1:], nonce)
	binary.BigEndian.PutUint16(head[aes.BlockSize-2:], uint16(len(plaintext)))
	binary.BigEndian.PutUint16(head[aes.BlockSize:], uint16(len(additional)))
	copy(head[aes.BlockSize+2:], additional)

	clear(c.mac[:])
	c.absorb(head[:])
	c.absorb(plaintext)
	tag := c.mac[:c.tagLen]
	c.ctr.xorCCM(tag, tag, nonce, -aes.BlockSize) // The keystream block before the plaintext's encrypts the tag.
	return tag
}

// absorb adds b to the MAC, padded with zeros to whole blocks.
func (c *ccm) absorb(b []byte) {
	for mac := c.mac[:]; len(b) > 0; {
		b = b[subtle.XORBytes(mac, mac, b):]
		c.ctr.block.Encrypt(mac, mac)
	}
}
