package clientcert

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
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
// bytes stay as they are. [x509.CreateCertificate] would encode the dates and the issuer again, and add extensions.
func reissue(original *x509.Certificate, keyInfo []byte, issuer crypto.Signer) ([]byte, error) {
	options, isKnown := signerOptions[original.SignatureAlgorithm]
	if !isKnown {
		return nil, errWeak
	}
	var fields []asn1.RawValue
	if _, err := asn1.Unmarshal(original.RawTBSCertificate, &fields); err != nil {
		return nil, errMalformed
	}
	// These are positions in a TBSCertificate (RFC 5280 section 4.1). crypto/x509 has found those fields.
	algorithm := 1
	key := 5
	if hasVersion := fields[0].Class == asn1.ClassContextSpecific; hasVersion {
		algorithm = 2
		key = 6
	}
	fields[key] = asn1.RawValue{FullBytes: keyInfo}
	toSign, err := asn1.Marshal(fields)
	if err != nil {
		return nil, err
	}
	signature, err := crypto.SignMessage(issuer, rand.Reader, toSign, options)
	if err != nil {
		return nil, err
	}
	return asn1.Marshal(certificate{
		asn1.RawValue{FullBytes: toSign},
		fields[algorithm],
		asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)},
	})
}

// A certificate is the outer structure of RFC 5280 section 4.1.
type certificate struct {
	Signed, Algorithm asn1.RawValue
	Signature         asn1.BitString
}
