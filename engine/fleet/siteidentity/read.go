package siteidentity

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"time"

	"sheaf/engine/credentials"
	"sheaf/internal/base/boundedfile"
)

// maxInput limits a certificate file or a key file, in bytes.
const maxInput = 64 << 10

// Read reads a certificate with any intermediates, and its key. The files are in PEM or DER, and
// one PEM file may hold both. Their permissions do not matter, because the store gets a copy.
func Read(certificatePath, keyPath string, now time.Time) (Identity, error) {
	certificate, err := boundedfile.Read(certificatePath, maxInput)
	if err != nil {
		return Identity{}, fmt.Errorf("certificate: %w", err)
	}
	key := certificate
	if keyPath != certificatePath { // A pipe can be read only once.
		if key, err = boundedfile.Read(keyPath, maxInput); err != nil {
			return Identity{}, fmt.Errorf("key: %w", err)
		}
	}
	pair, err := credentials.ParsePair(credentials.File{Path: certificatePath, Content: certificate},
		credentials.File{Path: keyPath, Content: key})
	if err := cmp.Or(err, pair.Flaw); err != nil {
		return Identity{}, err
	}
	if until := pair.Leaf.NotAfter; now.After(until) {
		return Identity{}, fmt.Errorf("certificate %s expired on %s UTC",
			certificatePath, until.UTC().Format(time.DateTime))
	}
	id := Identity{Chain: pair.Certificate.Certificate}
	id.Key, err = x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	return id, err
}
