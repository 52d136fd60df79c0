package credentials

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
)

// A File is the content of a file, with the path by which errors name it.
type File struct {
	Path    string
	Content []byte // Content is borrowed for the call.
}

// A Pair is a certificate chain with its key. The chain begins with the key's certificate, which is also in Leaf.
type Pair struct {
	tls.Certificate
	// Flaw describes a part of the files that is damaged or ambiguous, although the rest
	// makes a pair. It is usually nil.
	Flaw error
}

// ParsePair parses a certificate with any intermediates, and its key.
func ParsePair(certificate, key File) (Pair, error) {
	chain, chainErr := parseChain(certificate.Content)
	if chainErr != nil {
		chainErr = fmt.Errorf("certificate %s: %w", certificate.Path, chainErr)
	}
	if len(chain) == 0 {
		return Pair{}, chainErr
	}
	signer, keyErr := parseKey(key.Content)
	if keyErr != nil {
		keyErr = fmt.Errorf("key %s: %w", key.Path, keyErr)
	}
	if signer == nil {
		return Pair{}, keyErr
	}
	flaw := cmp.Or(chainErr, keyErr)
	// Tools that export a chain do not agree on its order, so the key identifies the leaf.
	i := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return certifies(c, signer) })
	if i < 0 {
		mismatch := fmt.Errorf("the key %s does not match the certificate %s, which is for %q",
			key.Path, certificate.Path, chain[0].Subject)
		return Pair{}, cmp.Or(flaw, mismatch) // The flaw may have hidden the right certificate or key.
	}
	leaf := chain[i]
	if i == len(chain)-1 {
		slices.Reverse(chain)
	}
	pair := tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: signer, Leaf: leaf}
	for _, issuer := range slices.DeleteFunc(chain, leaf.Equal) {
		pair.Certificate = append(pair.Certificate, issuer.Raw)
	}
	return Pair{pair, flaw}, nil
}

func certifies(c *x509.Certificate, key crypto.Signer) bool {
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}

// parseChain returns the certificates that it has found, and an error if there are none or the file has a flaw.
// A certificate that crypto/x509 refuses has only Raw. It stays in the chain, because a peer may understand it.
func parseChain(file []byte) (chain []*x509.Certificate, err error) {
	blocks, err := findCertificates(file)
	for _, block := range blocks {
		c, parseErr := x509.ParseCertificate(block.Bytes)
		err = cmp.Or(err, parseErr)
		if parseErr == nil {
			chain = append(chain, c)
		} else if block.Type == certificateType {
			chain = append(chain, &x509.Certificate{Raw: block.Bytes})
		}
	}
	return chain, err
}

// ParseAuthorities returns the certificates in a bundle of CAs, without any key that lies beside them. It leaves
// damaged blocks out, and does not look into the others.
func ParseAuthorities(file []byte) ([]*pem.Block, error) {
	blocks, err := findCertificates(file)
	if len(blocks) == 0 {
		return nil, err
	}
	return blocks, nil
}

func findCertificates(file []byte) ([]*pem.Block, error) {
	if _, err := x509.ParseCertificate(file); err == nil {
		return []*pem.Block{{Type: certificateType, Bytes: bytes.Clone(file)}}, nil
	}
	return findBlocks(file, certificateType)
}

// EncodePair returns one PEM file with a chain in DER, followed by its key in PKCS #8.
func EncodePair(chain [][]byte, key []byte) (text []byte) {
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: certificateType, Bytes: der})...)
	}
	return append(text, pem.EncodeToMemory(&pem.Block{Type: keyType, Bytes: key})...)
}
