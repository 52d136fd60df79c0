package recordcipher

import (
	"crypto/sha256"
	"crypto/sha512"
	"hash"
)

// A Suite holds the parameters of a cipher suite. It must not be modified.
type Suite struct {
	Number uint16
	Name   string // the IANA name
	TLS13  bool
	aead   algorithm
	keyLen int // in bytes
	Hash   func() hash.Hash
}

// An algorithm is the AEAD that protects records.
type algorithm uint8

const (
	aesGCM algorithm = iota
	aesCCM
	aesCCM8 // The tag has ShortTagLen bytes.
	chaCha20Poly1305
)

// Suites lists the supported suites. The key exchange makes no difference to this package, because a key log holds its
// result.
var Suites = []Suite{
	{0x1301, "TLS_AES_128_GCM_SHA256", true, aesGCM, 16, sha256.New},
	{0x1302, "TLS_AES_256_GCM_SHA384", true, aesGCM, 32, sha512.New384},
	{0x1303, "TLS_CHACHA20_POLY1305_SHA256", true, chaCha20Poly1305, 32, sha256.New},
	{0xC02B, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", false, aesGCM, 16, sha256.New},
	{0xC02C, "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", false, aesGCM, 32, sha512.New384},
	{0xC02F, "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", false, aesGCM, 16, sha256.New},
	{0xC030, "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", false, aesGCM, 32, sha512.New384},
	{0xCCA8, "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", false, chaCha20Poly1305, 32, sha256.New},
	{0xCCA9, "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", false, chaCha20Poly1305, 32, sha256.New},
	// RFC 5288
	{0x009C, "TLS_RSA_WITH_AES_128_GCM_SHA256", false, aesGCM, 16, sha256.New},
	{0x009D, "TLS_RSA_WITH_AES_256_GCM_SHA384", false, aesGCM, 32, sha512.New384},
	{0x009E, "TLS_DHE_RSA_WITH_AES_128_GCM_SHA256", false, aesGCM, 16, sha256.New},
	{0x009F, "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384", false, aesGCM, 32, sha512.New384},
	// RFC 5487
	{0x00A8, "TLS_PSK_WITH_AES_128_GCM_SHA256", false, aesGCM, 16, sha256.New},
	{0x00A9, "TLS_PSK_WITH_AES_256_GCM_SHA384", false, aesGCM, 32, sha512.New384},
	{0x00AA, "TLS_DHE_PSK_WITH_AES_128_GCM_SHA256", false, aesGCM, 16, sha256.New},
	{0x00AB, "TLS_DHE_PSK_WITH_AES_256_GCM_SHA384", false, aesGCM, 32, sha512.New384},
	{0x00AC, "TLS_RSA_PSK_WITH_AES_128_GCM_SHA256", false, aesGCM, 16, sha256.New},
	{0x00AD, "TLS_RSA_PSK_WITH_AES_256_GCM_SHA384", false, aesGCM, 32, sha512.New384},
	// RFC 8446
	{0x1304, "TLS_AES_128_CCM_SHA256", true, aesCCM, 16, sha256.New},
	{0x1305, "TLS_AES_128_CCM_8_SHA256", true, aesCCM8, 16, sha256.New},
	// RFC 6655
	{0xC09C, "TLS_RSA_WITH_AES_128_CCM", false, aesCCM, 16, sha256.New},
	{0xC09D, "TLS_RSA_WITH_AES_256_CCM", false, aesCCM, 32, sha256.New},
	{0xC09E, "TLS_DHE_RSA_WITH_AES_128_CCM", false, aesCCM, 16, sha256.New},
	{0xC09F, "TLS_DHE_RSA_WITH_AES_256_CCM", false, aesCCM, 32, sha256.New},
	{0xC0A0, "TLS_RSA_WITH_AES_128_CCM_8", false, aesCCM8, 16, sha256.New},
	{0xC0A1, "TLS_RSA_WITH_AES_256_CCM_8", false, aesCCM8, 32, sha256.New},
	{0xC0A2, "TLS_DHE_RSA_WITH_AES_128_CCM_8", false, aesCCM8, 16, sha256.New},
	{0xC0A3, "TLS_DHE_RSA_WITH_AES_256_CCM_8", false, aesCCM8, 32, sha256.New},
	{0xC0A4, "TLS_PSK_WITH_AES_128_CCM", false, aesCCM, 16, sha256.New},
	{0xC0A5, "TLS_PSK_WITH_AES_256_CCM", false, aesCCM, 32, sha256.New},
	{0xC0A6, "TLS_DHE_PSK_WITH_AES_128_CCM", false, aesCCM, 16, sha256.New},
	{0xC0A7, "TLS_DHE_PSK_WITH_AES_256_CCM", false, aesCCM, 32, sha256.New},
	{0xC0A8, "TLS_PSK_WITH_AES_128_CCM_8", false, aesCCM8, 16, sha256.New},
	{0xC0A9, "TLS_PSK_WITH_AES_256_CCM_8", false, aesCCM8, 32, sha256.New},
	{0xC0AA, "TLS_PSK_DHE_WITH_AES_128_CCM_8", false, aesCCM8, 16, sha256.New},
	{0xC0AB, "TLS_PSK_DHE_WITH_AES_256_CCM_8", false, aesCCM8, 32, sha256.New},
	// RFC 7251
	{0xC0AC, "TLS_ECDHE_ECDSA_WITH_AES_128_CCM", false, aesCCM, 16, sha256.New},
	{0xC0AD, "TLS_ECDHE_ECDSA_WITH_AES_256_CCM", false, aesCCM, 32, sha256.New},
	{0xC0AE, "TLS_ECDHE_ECDSA_WITH_AES_128_CCM_8", false, aesCCM8, 16, sha256.New},
	{0xC0AF, "TLS_ECDHE_ECDSA_WITH_AES_256_CCM_8", false, aesCCM8, 32, sha256.New},
	// RFC 7905
	{0xCCAA, "TLS_DHE_RSA_WITH_CHACHA20_POLY1305_SHA256", false, chaCha20Poly1305, 32, sha256.New},
	{0xCCAB, "TLS_PSK_WITH_CHACHA20_POLY1305_SHA256", false, chaCha20Poly1305, 32, sha256.New},
	{0xCCAC, "TLS_ECDHE_PSK_WITH_CHACHA20_POLY1305_SHA256", false, chaCha20Poly1305, 32, sha256.New},
	{0xCCAD, "TLS_DHE_PSK_WITH_CHACHA20_POLY1305_SHA256", false, chaCha20Poly1305, 32, sha256.New},
	{0xCCAE, "TLS_RSA_PSK_WITH_CHACHA20_POLY1305_SHA256", false, chaCha20Poly1305, 32, sha256.New},
	// RFC 8442
	{0xD001, "TLS_ECDHE_PSK_WITH_AES_128_GCM_SHA256", false, aesGCM, 16, sha256.New},
	{0xD002, "TLS_ECDHE_PSK_WITH_AES_256_GCM_SHA384", false, aesGCM, 32, sha512.New384},
	{0xD003, "TLS_ECDHE_PSK_WITH_AES_128_CCM_8_SHA256", false, aesCCM8, 16, sha256.New},
	{0xD005, "TLS_ECDHE_PSK_WITH_AES_128_CCM_SHA256", false, aesCCM, 16, sha256.New},
}

// Find returns the suite with a number, or nil if it is not supported.
func Find(number uint16) *Suite {
	for i := range Suites {
		if Suites[i].Number == number {
			return &Suites[i]
		}
	}
	return nil
}

// IsChaCha20 reports whether the suite encrypts with ChaCha20 instead of AES.
func (p *Suite) IsChaCha20() bool { return p.aead == chaCha20Poly1305 }

// SecretLen returns the length of the hash in TLS 1.3 (RFC 8446 section 7.1), and that of the key plus the IV in
// TLS 1.2.
func (p *Suite) SecretLen() int {
	if p.TLS13 {
		return p.Hash().Size()
	}
	return p.keyLen + p.ivLen()
}

// These are the sizes of a nonce and its parts, in bytes. In TLS 1.2 with AES, four bytes are fixed for the
// connection and eight are sent in each record (RFC 5288 section 3). Otherwise all twelve are fixed, and are XORed
// with the sequence number (RFC 8446 section 5.3, RFC 7905 section 2).
const (
	nonceLen    = 12
	saltLen     = 4
	ExplicitLen = nonceLen - saltLen
)

func (p *Suite) ivLen() int { return nonceLen - p.explicit() }

// explicit returns the length of the explicit nonce in each record.
func (p *Suite) explicit() int {
	if p.TLS13 || p.aead == chaCha20Poly1305 {
		return 0
	}
	return ExplicitLen
}

// TagLen returns the length of a record's authentication tag in bytes.
func (p *Suite) TagLen() int {
	if p.aead == aesCCM8 {
		return ShortTagLen
	}
	return TagLen
}
