package siteidentity

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
)

// A Fingerprint is the SHA-256 hash of a certificate in DER. AWS IoT Core calls it the certificate
// ID, and Azure IoT Hub the thumbprint.
type Fingerprint [sha256.Size]byte

// String returns the fingerprint in hexadecimal.
func (f Fingerprint) String() string { return hex.EncodeToString(f[:]) }

// Short returns enough of the fingerprint to tell a site's identities apart.
func (f Fingerprint) Short() string { return hex.EncodeToString(f[:6]) }

// An Identity is a client certificate with its private key. It owns its slices.
type Identity struct {
	Chain [][]byte `json:"chain"` // Chain holds the certificate and then its issuers, in DER. It is never empty.
	Key   []byte   `json:"key"`   // Key is in PKCS #8.
	// Users says who may use the identity without presenting its certificate. It is nil in an identity that was stored
	// without that limit, which all of the site's hosts may use.
	Users *Users `json:"users,omitempty"`
}

// Fingerprint returns the fingerprint of the certificate.
func (id Identity) Fingerprint() Fingerprint { return sha256.Sum256(id.Chain[0]) }

// String returns the short fingerprint, so that printing an identity cannot reveal its key.
func (id Identity) String() string { return id.Fingerprint().Short() }

// Leaf parses the certificate.
func (id Identity) Leaf() (*x509.Certificate, error) { return x509.ParseCertificate(id.Chain[0]) }

func (id Identity) keyPair() (*tls.Certificate, error) {
	key, err := x509.ParsePKCS8PrivateKey(id.Key)
	if err != nil {
		return nil, errors.New("the stored key of identity " + id.String() + " is damaged")
	}
	return &tls.Certificate{Certificate: id.Chain, PrivateKey: key}, nil
}
