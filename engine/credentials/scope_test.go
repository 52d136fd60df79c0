package credentials

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
)

// tlv encodes a short DER value.
func tlv(tag byte, content string) string { return string([]byte{tag, byte(len(content))}) + content }

func pointAt(url string) string { return tlv(0xa0, tlv(0xa0, tlv(0x86, url))) }

func TestListScope(t *testing.T) {
	key, now := certtest.NewKey(t), time.Now()
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "ca"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCRLSign}
	issue := func(template *x509.Certificate) *x509.Certificate {
		der, err := x509.CreateCertificate(rand.Reader, template, ca, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		c, _ := x509.ParseCertificate(der)
		return c
	}
	ca = issue(ca)
	const one, two, users, cas = "https://ca.test/1.0/crl", "https://ca.test/2", "\x81\x01\xff", "\x82\x01\xff"
	for _, test := range []struct {
		name   string
		scopes []string // Each list revokes serial number 7.
		serial int64
		points []string
		want   string
	}{
		{"as step-ca writes it", []string{pointAt(one) + users}, 8, nil, "<nil>"},
		{"revoked", []string{pointAt(one) + users}, 7, nil, "is revoked"},
		{"the certificate's list", []string{pointAt(one)}, 8, []string{two, one}, "<nil>"},
		{"another list", []string{pointAt(one)}, 8, []string{two}, "excludes this certificate"},
		{"both lists", []string{pointAt(one), pointAt(two)}, 8, []string{two}, "<nil>"},
		{"no name", []string{users}, 8, []string{two}, "<nil>"},
		{"only CAs", []string{cas}, 8, nil, "excludes this certificate"},
		{"CAs and users", []string{cas, users}, 8, nil, "<nil>"},
		{"some reasons", []string{"\x83\x02\x06\x40"}, 8, nil, "complete list"},
		{"indirect", []string{pointAt(one) + "\x84\x01\xff"}, 8, nil, "complete list"},
		{"attributes", []string{"\x85\x01\xff"}, 8, nil, "complete list"},
		{"a relative name", []string{tlv(0xa0, tlv(0xa1, ""))}, 8, nil, "complete list"},
		{"invalid", []string{"\x81\x05"}, 8, nil, "invalid Issuing Distribution Point"},
	} {
		var ders [][]byte
		for _, s := range test.scopes {
			der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
				Number: big.NewInt(1), ThisUpdate: now.Add(-time.Hour), NextUpdate: now.Add(time.Hour),
				RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(7), RevocationTime: now}},
				ExtraExtensions:           []pkix.Extension{{Id: oidIssuingDistributionPoint, Critical: true, Value: []byte(tlv(0x30, s))}},
			}, ca, key)
			if err != nil {
				t.Fatal(err)
			}
			ders = append(ders, der)
		}
		all, err := parseLists(certtest.PEM("X509 CRL", ders...), []*x509.Certificate{ca})
		if err == nil {
			leaf := issue(&x509.Certificate{SerialNumber: big.NewInt(test.serial), CRLDistributionPoints: test.points})
			err = all.check([]*x509.Certificate{leaf, ca}, now)
		}
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%s: got %v, want %q", test.name, err, test.want)
		}
	}
}

func TestVersion1ListHasRemedy(t *testing.T) {
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	type content struct {
		Signature  pkix.AlgorithmIdentifier
		Issuer     pkix.RDNSequence
		ThisUpdate time.Time
	}
	der, err := asn1.Marshal(struct {
		Content   content
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}{Content: content{algorithm, pkix.Name{CommonName: "ca"}.ToRDNSequence(), time.Now().UTC()}, Algorithm: algorithm})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parseLists(der, nil); !errors.Is(err, errVersion1) {
		t.Error(err)
	}
	if _, err := parseLists(certtest.NewCA(t, "ca").Certificate.Raw, nil); err == nil || errors.Is(err, errVersion1) {
		t.Errorf("a certificate in place of a list: %v", err)
	}
}
