package clientcert

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"
)

// These errors say why a certificate is not copied.
var (
	ErrOtherIssuer = errors.New("the client CA has not issued it")
	ErrNotValid    = errors.New("it has expired, or is not valid yet")
	errIsCA        = errors.New("it is a CA's certificate")
	errWeak        = errors.New("its key or its signature is too weak")
)

// maxCopies bounds the copies that an Authority keeps for further connections. At the bound, it forgets all.
const maxCopies = 4096

// minRSABits is the size of the smallest key that brokers accept by default. A copy would hide a weaker one from them.
const minRSABits = 2048

// An Authority is the devices' CA with its key. It is safe for concurrent use.
type Authority struct {
	certificate *x509.Certificate
	key         crypto.Signer
	// ownKey is the key of the copies, and is never stored. ownInfo is its SubjectPublicKeyInfo.
	ownKey  *ecdsa.PrivateKey
	ownInfo []byte

	mu sync.Mutex
	// copies has the DER copies by the hash of their originals.
	copies map[[sha256.Size]byte][]byte
}

// NewAuthority returns an error unless a certificate, whose Leaf must be set, can be that of the devices' CA.
func NewAuthority(ca *tls.Certificate) (*Authority, error) {
	key, canSign := ca.PrivateKey.(crypto.Signer)
	switch c := ca.Leaf; {
	case !canSign:
		return nil, errors.New("its key cannot sign")
	case c.Version >= 3 && !c.IsCA, c.Version < 3 && !isSelfIssued(c): // Version 1 has no extension to mark a CA with.
		return nil, fmt.Errorf("%q is not a CA's certificate", c.Subject)
	case c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return nil, fmt.Errorf("%q may not sign certificates", c.Subject)
	}
	ownKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	ownInfo, err := x509.MarshalPKIXPublicKey(ownKey.Public())
	if err != nil {
		return nil, err
	}
	return &Authority{
		certificate: ca.Leaf,
		key:         key,
		ownKey:      ownKey,
		ownInfo:     ownInfo,
		copies:      map[[sha256.Size]byte][]byte{},
	}, nil
}

// Certificate returns the CA's own certificate.
func (a *Authority) Certificate() *x509.Certificate { return a.certificate }

// Copy returns what the hub presents in place of a device's DER chain, which must not be empty. Only the first
// certificate is replaced, so the broker gets exactly the intermediates that the device has sent.
func (a *Authority) Copy(chain [][]byte) (*tls.Certificate, error) {
	original, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return nil, err
	}
	if now := time.Now(); now.Before(original.NotBefore) || now.After(original.NotAfter) {
		return nil, ErrNotValid
	}
	der, err := a.copyOf(original)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: append([][]byte{der}, chain[1:]...), PrivateKey: a.ownKey}, nil
}

// copyOf returns a kept copy, or makes one.
func (a *Authority) copyOf(original *x509.Certificate) (der []byte, err error) {
	id := sha256.Sum256(original.Raw)
	a.mu.Lock()
	der = a.copies[id]
	a.mu.Unlock()
	if der != nil {
		return der, nil
	}
	if err := a.check(original); err != nil {
		return nil, err
	}
	if der, err = reissue(original, a.ownInfo, a.key); err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.copies) >= maxCopies {
		clear(a.copies)
	}
	a.copies[id] = der
	return der, nil
}

// check returns why a certificate must never be copied, or nil.
func (a *Authority) check(c *x509.Certificate) error {
	err := c.CheckSignatureFrom(a.certificate)
	key, isRSA := c.PublicKey.(*rsa.PublicKey)
	switch {
	case errors.As(err, new(x509.InsecureAlgorithmError)):
		return errWeak
	case err != nil:
		return ErrOtherIssuer
	case c.IsCA, c.KeyUsage&x509.KeyUsageCertSign != 0, isSelfIssued(c):
		return errIsCA
	case isRSA && key.N.BitLen() < minRSABits:
		return errWeak
	}
	return nil
}

func isSelfIssued(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) }
