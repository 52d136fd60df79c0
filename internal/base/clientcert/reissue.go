package clientcert

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

var errMalformed = errors.New("it is malformed")

// signerOptions lists the algorithms with which a copy can be signed.
var signerOptions = map[x509.SignatureAlgorithm]crypto.SignerOpts{
	x509.SHA256WithRSA: crypto.SHA256, x509.SHA384WithRSA: crypto.SHA384, x509.SHA512WithRSA: crypto.SHA512,
	x509.ECDSAWithSHA256: crypto.SHA256, x509.ECDSAWithSHA384: crypto.SHA384, x509.ECDSAWithSHA512: crypto.SHA512,
	x509.SHA256WithRSAPSS: &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: crypto.SHA256},
	x509.SHA384WithRSAPSS: &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: crypto.SHA384},
	x509.SHA512WithRSAPSS: &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash, Hash: crypto.SHA512},
	x509.PureEd25519:      crypto.Hash(0),
}

// reissue returns a certificate with another SubjectPublicKeyInfo, signed with the original's algorithm. All other
// bytes stay as they are. [x509.CreateCertificate] would encode the dates and the issuer anew, and add extensions.
func reissue(original *x509.Certificate, keyInfo []byte, issuer crypto.Signer) ([]byte, error) {
	options, isKnown := signerOptions[original.SignatureAlgorithm]
	if !isKnown {
		return nil, ErrWeak
	}
	// The fields are those of RFC 5280 section 4.1.
	var fields, algorithm cryptobyte.String
	signed := cryptobyte.String(original.RawTBSCertificate)
	if !signed.ReadASN1(&fields, asn1.SEQUENCE) {
		return nil, errMalformed
	}
	rest := fields
	isAtKey := rest.SkipOptionalASN1(asn1.Tag(0).Constructed().ContextSpecific()) && rest.SkipASN1(asn1.INTEGER) &&
		rest.ReadASN1Element(&algorithm, asn1.SEQUENCE) &&
		rest.SkipASN1(asn1.SEQUENCE) && rest.SkipASN1(asn1.SEQUENCE) && rest.SkipASN1(asn1.SEQUENCE)
	beforeKey := fields[:len(fields)-len(rest)]
	if !isAtKey || !rest.SkipASN1(asn1.SEQUENCE) {
		return nil, errMalformed
	}
	var body cryptobyte.Builder
	body.AddASN1(asn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddBytes(beforeKey)
		b.AddBytes(keyInfo)
		b.AddBytes(rest)
	})
	toSign, err := body.Bytes()
	if err != nil {
		return nil, err
	}
	signature, err := crypto.SignMessage(issuer, rand.Reader, toSign, options)
	if err != nil {
		return nil, err
	}
	var whole cryptobyte.Builder
	whole.AddASN1(asn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddBytes(toSign)
		b.AddBytes(algorithm)
		b.AddASN1BitString(signature)
	})
	return whole.Bytes()
}
