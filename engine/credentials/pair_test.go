package credentials

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sheaf/internal/testbed/certtest"
)

// A form is a pair of files with what becomes of them. The tests of package siteidentity have further forms.
type form struct {
	certificate, key []byte
	// chain is nil if the files are refused. says is a part of the error or the flaw, or empty if there is neither.
	chain [][]byte
	says  string
}

func forms(t testing.TB) map[string]form {
	ca := certtest.NewCA(t, "root")
	own := ca.Issue(t, certtest.Leaf{Name: "broker"})
	leaf, root, odd := own.Leaf.Raw, ca.Certificate.Raw, []byte{0x30, 0}
	pkcs8, _ := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	other, _ := x509.MarshalPKCS8PrivateKey(certtest.NewKey(t))
	encrypted, _ := asn1.Marshal(struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}{pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}}, []byte{1}})
	chain := func(all ...[]byte) []byte { return certtest.PEM(certificateType, all...) }
	crt, key, both := chain(leaf), certtest.PEM(keyType, pkcs8), EncodePair([][]byte{leaf, root}, pkcs8)
	joined := slices.Concat(bytes.TrimSpace(crt), chain(root))
	return map[string]form{
		"one file":          {both, both, [][]byte{leaf, root}, ""},
		"issuer first":      {chain(root, leaf), key, [][]byte{leaf, root}, ""},
		"DER":               {leaf, pkcs8, [][]byte{leaf}, ""},
		"a truncated block": {slices.Concat(crt, crt[:100]), key, [][]byte{leaf}, "certificate crt: a PEM block is truncated"},
		"an unknown issuer": {chain(leaf, odd, root), key, [][]byte{leaf, odd, root}, "certificate crt: x509: "},
		"a trusted issuer":  {slices.Concat(crt, certtest.PEM("TRUSTED CERTIFICATE", slices.Concat(root, odd))), key, [][]byte{leaf}, "x509: "},
		"a second key":      {crt, certtest.PEM(keyType, pkcs8, other), [][]byte{leaf}, "key key: it holds 2 private keys"},

		"the wrong key first":   {crt, certtest.PEM(keyType, other, pkcs8), nil, "2 private keys"},
		"the wrong key":         {crt, other, nil, `the key key does not match the certificate crt, which is for "CN=broker"`},
		"no line break":         {joined, key, nil, "line of its own"},
		"only the root intact":  {slices.Concat(joined, chain(root)), key, nil, "line of its own"},
		"an unknown leaf":       {chain(odd), key, nil, "certificate crt: x509: "},
		"an unknown key":        {crt, certtest.PEM(keyType, odd), nil, "key key: expected an RSA"},
		"DER with a passphrase": {crt, encrypted, nil, "passphrase"},
		"PKCS #12":              {[]byte{0x30, 5, 2, 1, 3, 0x30, 0}, key, nil, "openssl pkcs12"},
	}
}

func TestParsePair(t *testing.T) {
	for name, f := range forms(t) {
		pair, err := ParsePair(File{"crt", f.certificate}, File{"key", f.key})
		if (err != nil) != (f.chain == nil) || !slices.EqualFunc(pair.Certificate.Certificate, f.chain, bytes.Equal) {
			t.Errorf("%s: %d certificates, %v", name, len(pair.Certificate.Certificate), err)
		}
		if err == nil {
			err = pair.Flaw
		}
		if (err == nil) != (f.says == "") || !strings.Contains(fmt.Sprint(err), f.says) {
			t.Errorf("%s: got %v, want %q", name, err, f.says)
		}
	}
}

func TestAuthorities(t *testing.T) {
	all := forms(t)
	for name, want := range map[string]int{"one file": 2, "DER": 1, "a truncated block": 1, "a trusted issuer": 2, "no line break": 0, "PKCS #12": 0} {
		blocks, err := ParseAuthorities(all[name].certificate)
		if len(blocks) != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %d certificates, %v", name, len(blocks), err)
		}
	}
}

// FuzzParsePair checks that a pair is usable, and that no files are refused which crypto/tls accepts.
func FuzzParsePair(f *testing.F) {
	for _, form := range forms(f) {
		f.Add(form.certificate, form.key)
	}
	f.Fuzz(func(t *testing.T, certificate, key []byte) {
		if blocks, err := ParseAuthorities(certificate); (len(blocks) == 0) == (err == nil) {
			t.Errorf("%d authorities, %v", len(blocks), err)
		}
		pair, err := ParsePair(File{Content: certificate}, File{Content: key})
		if _, standardErr := tls.X509KeyPair(certificate, key); err != nil && standardErr == nil {
			t.Fatalf("crypto/tls accepts what is refused with: %v", err)
		}
		if err != nil {
			return
		}
		if !bytes.Equal(pair.Certificate.Certificate[0], pair.Leaf.Raw) || !certifies(pair.Leaf, pair.PrivateKey.(crypto.Signer)) {
			t.Error("the chain does not begin with the key's certificate")
		}
	})
}
