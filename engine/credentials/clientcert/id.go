package clientcert

import (
	"crypto/sha256"
	"crypto/x509"
	"slices"
)

// An ID is the start of the SHA-256 of the chain that a device presents. It is long enough that nobody can make another
// chain with a given ID. The zero value stands for no certificate.
type ID [16]byte

// IDOf returns the ID of a chain of DER certificates, which may be empty.
func IDOf(chain [][]byte) ID {
	if len(chain) == 0 {
		return ID{}
	}
	sum := sha256.Sum256(slices.Concat(chain...))
	return ID(sum[:])
}

// DER returns the encodings of a chain's certificates.
func DER(chain []*x509.Certificate) (all [][]byte) {
	for _, c := range chain {
		all = append(all, c.Raw)
	}
	return all
}
