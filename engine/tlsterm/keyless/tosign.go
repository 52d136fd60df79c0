package keyless

import (
	"bytes"
	"crypto"
	"crypto/ecdh"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"errors"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

// These errors are the site's fault.
var (
	ErrNotHandshake = errors.New("the site asked to sign something other than a TLS server's handshake")
	ErrAlgorithm    = errors.New("the site asked for a signature algorithm that the hub does not use")
)

// A HashAlgorithm has the values of RFC 5246 section 7.4.1.4.1. It is zero for Ed25519, which takes the whole message.
type HashAlgorithm uint8

// hashes lists the hash algorithms with which the hub signs.
var hashes = map[HashAlgorithm]crypto.Hash{0: 0, 4: crypto.SHA256, 5: crypto.SHA384, 6: crypto.SHA512}

// ToSign is a message with the algorithm of its signature.
type ToSign struct {
	Message []byte // Message is owned.
	Hash    HashAlgorithm
	IsPSS   bool
}

// newToSign describes a call of [crypto.MessageSigner]. The message is borrowed for the call.
func newToSign(message []byte, options crypto.SignerOpts) (ToSign, error) {
	_, isPSS := options.(*rsa.PSSOptions)
	for algorithm, hash := range hashes {
		if hash == options.HashFunc() {
			return ToSign{Message: bytes.Clone(message), Hash: algorithm, IsPSS: isPSS}, nil
		}
	}
	return ToSign{}, ErrAlgorithm
}

// IsZero reports whether there is nothing to sign.
func (t *ToSign) IsZero() bool { return len(t.Message) == 0 }

// Check returns an error unless a TLS server with this key could sign the message in its handshake.
func (t *ToSign) Check(key crypto.PublicKey) error {
	transcript, isVerify := cutVerifyPrefix(t.Message)
	hasTranscript := len(transcript) == sha256.Size || len(transcript) == sha512.Size384
	if !(isVerify && hasTranscript) && !isKeyExchange(t.Message) {
		return ErrNotHandshake
	}
	hash, isKnown := hashes[t.Hash]
	var fitsKey bool
	switch key.(type) {
	case *rsa.PublicKey:
		fitsKey = hash != 0 && (t.IsPSS || !isVerify) // RFC 8446 section 4.4.3.
	case *ecdsa.PublicKey:
		fitsKey = hash != 0 && !t.IsPSS
	case ed25519.PublicKey:
		fitsKey = hash == 0 && !t.IsPSS
	}
	if !isKnown || !fitsKey {
		return ErrAlgorithm
	}
	return nil
}

// Sign signs the message if it passes [ToSign.Check].
func (t *ToSign) Sign(key crypto.Signer) ([]byte, error) {
	if err := t.Check(key.Public()); err != nil {
		return nil, err
	}
	var options crypto.SignerOpts = hashes[t.Hash]
	if t.IsPSS {
		options = &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: hashes[t.Hash]}
	}
	return crypto.SignMessage(key, rand.Reader, t.Message, options)
}

// verifyPrefix precedes the transcript's hash in what a TLS 1.3 server signs (RFC 8446 section 4.4.3).
const verifyPrefix = "                                                                TLS 1.3, server CertificateVerify\x00"

func cutVerifyPrefix(message []byte) (rest []byte, found bool) {
	return bytes.CutPrefix(message, []byte(verifyPrefix))
}

// isKeyExchange reports whether a message is what a TLS 1.2 server signs: both randoms, a curve and a point on it
// (RFC 8422 section 5.4).
//
// The site chooses most of those bytes. The message must therefore not also parse as one ASN.1 sequence, which is the
// form of a certificate to be signed. The key of a self-signed broker is a CA's key too, so the site could otherwise
// obtain a certificate.
func isKeyExchange(message []byte) bool {
	const (
		randoms    = 2 * 32
		namedCurve = 3
	)
	var (
		curveType uint8
		id        uint16
		point     cryptobyte.String
	)
	s := cryptobyte.String(message)
	isWhole := s.Skip(randoms) && s.ReadUint8(&curveType) &&
		s.ReadUint16(&id) && s.ReadUint8LengthPrefixed(&point) && s.Empty()
	curve := curveOf(tls.CurveID(id))
	if !isWhole || curveType != namedCurve || curve == nil {
		return false
	}
	_, err := curve.NewPublicKey(point)
	return err == nil && !isSequence(message)
}

func isSequence(s cryptobyte.String) bool { return s.SkipASN1(asn1.SEQUENCE) && s.Empty() }

func curveOf(id tls.CurveID) ecdh.Curve {
	switch id {
	case tls.X25519:
		return ecdh.X25519()
	case tls.CurveP256:
		return ecdh.P256()
	case tls.CurveP384:
		return ecdh.P384()
	case tls.CurveP521:
		return ecdh.P521()
	}
	return nil
}
