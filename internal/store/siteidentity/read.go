package siteidentity

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/usertext"
)

// maxInput limits a certificate file or a key file, in bytes.
const maxInput = 64 << 10

var (
	errPKCS12    = errors.New(`it is a PKCS #12 archive; convert it with "openssl pkcs12 -nodes -in FILE -out device.pem", and give device.pem as both certificate and key`)
	errEncrypted = errors.New(`the key has a passphrase; remove it with "openssl pkey -in FILE -out device.key"`)
)

// Read reads a certificate with any intermediates, and its key. The files are in PEM or DER, and
// one PEM file may hold both. Their permissions do not matter, because the store gets a copy.
func Read(certificatePath, keyPath string, now time.Time) (Identity, error) {
	b, err := boundedfile.Read(certificatePath, maxInput)
	if err != nil {
		return Identity{}, fmt.Errorf("certificate: %w", err)
	}
	chain, err := parseChain(b)
	if err != nil {
		return Identity{}, fmt.Errorf("certificate %s: %w", certificatePath, err)
	}
	if keyPath != certificatePath { // A pipe can be read only once.
		if b, err = boundedfile.Read(keyPath, maxInput); err != nil {
			return Identity{}, fmt.Errorf("key: %w", err)
		}
	}
	key, err := parseKey(b)
	if err != nil {
		return Identity{}, fmt.Errorf("key %s: %w", keyPath, err)
	}
	// Tools that export a chain do not agree on its order, so the key identifies the leaf.
	i := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return certifies(c, key) })
	if i < 0 {
		return Identity{}, fmt.Errorf("the key %s does not match the certificate %s, which is for %q", keyPath, certificatePath, chain[0].Subject)
	}
	leaf := chain[i]
	if now.After(leaf.NotAfter) {
		return Identity{}, fmt.Errorf("certificate %s expired on %s UTC", certificatePath, leaf.NotAfter.UTC().Format(time.DateTime))
	}
	if i == len(chain)-1 {
		slices.Reverse(chain)
	}
	id := Identity{Chain: [][]byte{leaf.Raw}}
	for _, issuer := range slices.DeleteFunc(chain, leaf.Equal) {
		id.Chain = append(id.Chain, issuer.Raw)
	}
	id.Key, err = x509.MarshalPKCS8PrivateKey(key)
	return id, err
}

func certifies(c *x509.Certificate, key crypto.Signer) bool {
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}

// parseChain returns at least one certificate.
func parseChain(b []byte) (chain []*x509.Certificate, err error) {
	if c, err := x509.ParseCertificate(b); err == nil {
		return []*x509.Certificate{c}, nil
	}
	blocks, err := findBlocks(b, "CERTIFICATE")
	for _, block := range blocks {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		chain = append(chain, c)
	}
	return chain, err
}

func parseKey(b []byte) (crypto.Signer, error) {
	if key, err := parseDERKey(b); err == nil {
		return key, nil
	}
	blocks, err := findBlocks(b, "PRIVATE KEY")
	switch {
	case err != nil:
		return nil, err
	case len(blocks) > 1:
		return nil, fmt.Errorf("it holds %d private keys; put each in a file of its own", len(blocks))
	case strings.HasPrefix(blocks[0].Type, "ENCRYPTED"), blocks[0].Headers["DEK-Info"] != "":
		return nil, errEncrypted
	}
	return parseDERKey(blocks[0].Bytes)
}

func parseDERKey(der []byte) (crypto.Signer, error) {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if signer, ok := key.(crypto.Signer); ok && err == nil {
		return signer, nil
	}
	return nil, errors.New("expected an RSA, ECDSA or Ed25519 key in PKCS #1, SEC 1 or PKCS #8 format")
}

// findBlocks returns the PEM blocks whose type ends in kind. If there are none, the error says what
// the file holds instead.
func findBlocks(b []byte, kind string) ([]*pem.Block, error) {
	text := usertext.Decode(b)
	var found, others []*pem.Block
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, kind) {
			found = append(found, block)
		} else {
			others = append(others, block)
		}
	}
	switch {
	case len(found)+len(others) < bytes.Count(text, []byte("-----BEGIN ")):
		return nil, errors.New("a PEM block is truncated or damaged")
	case len(found) > 0:
		return found, nil
	case len(others) > 0:
		return nil, fmt.Errorf("expected a %s, but found %.30q", strings.ToLower(kind), others[0].Type)
	case isPKCS12(b):
		return nil, errPKCS12
	}
	return nil, fmt.Errorf("expected a %s in PEM or DER format", strings.ToLower(kind))
}

// isPKCS12 recognises the start of a PFX structure (RFC 7292 section 4).
func isPKCS12(b []byte) bool {
	var pfx struct{ Version int }
	_, err := asn1.Unmarshal(b, &pfx)
	return err == nil && pfx.Version == 3
}
