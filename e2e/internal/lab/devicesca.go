//go:build linux

package lab

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"path/filepath"
	"time"

	"sheaf/internal/testbed/certtest"
)

// A DevicesCA issues client certificates with the intermediate of a [Chain].
type DevicesCA struct {
	lab *Lab
	// Certificate and Key are the paths of the intermediate's PEM files.
	Certificate, Key string
	pair             tls.Certificate
	lastSerial       int64
}

// DevicesCAOf returns the intermediate of a chain.
func (l *Lab) DevicesCAOf(chain Chain) *DevicesCA {
	dir := filepath.Dir(chain.Authority)
	ca := &DevicesCA{lab: l, Certificate: filepath.Join(dir, "issuer.crt"), Key: filepath.Join(dir, "issuer.key")}
	var err error
	ca.pair, err = tls.LoadX509KeyPair(ca.Certificate, ca.Key)
	l.OrFatal(err)
	return ca
}

// Flags returns the flags with which sheaf set gives the hub this CA.
func (ca *DevicesCA) Flags() string {
	return " --client-ca " + ca.Certificate + " --client-ca-key " + ca.Key
}

// Issue returns a client's certificate with a new key, followed by the intermediate.
func (ca *DevicesCA) Issue(name string, until time.Time) tls.Certificate {
	ca.lastSerial++
	key := certtest.NewKey(ca.lab.T)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(ca.lastSerial),
		Subject:      pkix.Name{CommonName: name},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     until,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.pair.Leaf, key.Public(), ca.pair.PrivateKey)
	ca.lab.OrFatal(err)
	leaf, err := x509.ParseCertificate(der)
	ca.lab.OrFatal(err)
	return tls.Certificate{Certificate: [][]byte{der, ca.pair.Leaf.Raw}, Leaf: leaf, PrivateKey: key}
}

// RevocationList returns a list in PEM form.
func (ca *DevicesCA) RevocationList(revoked ...tls.Certificate) []byte {
	list := &x509.RevocationList{
		Number:     big.NewInt(1),
		ThisUpdate: time.Now().Add(-time.Hour),
		NextUpdate: time.Now().Add(time.Hour),
	}
	for _, c := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{
			SerialNumber:   c.Leaf.SerialNumber,
			RevocationTime: list.ThisUpdate,
		})
	}
	issuer := *ca.pair.Leaf
	// A certificate without that extension permits every use, but crypto/x509 asks for it.
	issuer.KeyUsage = x509.KeyUsageCRLSign
	der, err := x509.CreateRevocationList(rand.Reader, list, &issuer, ca.pair.PrivateKey.(crypto.Signer))
	ca.lab.OrFatal(err)
	return certtest.PEM("X509 CRL", der)
}
