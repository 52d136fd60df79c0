package siteidentity

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/testenv"
)

func TestRead(t *testing.T) {
	ca := certtest.NewCA(t, "root")
	rsaKey, _ := rsa.GenerateKey(rand.Reader, 2048)
	aws := ca.Issue(t, certtest.Leaf{Name: "AWS IoT Certificate", Key: rsaKey}).Leaf.Raw
	awsKey := certtest.PEM("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(rsaKey))
	expired := ca.Issue(t, certtest.Leaf{Key: rsaKey, Until: time.Now().Add(-time.Second)}).Leaf.Raw
	pair := ca.Issue(t, certtest.Leaf{Name: "device"})
	leaf, root := pair.Leaf.Raw, ca.Certificate.Raw
	pkcs8, _ := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	sec1, _ := x509.MarshalECPrivateKey(pair.PrivateKey.(*ecdsa.PrivateKey))
	chain := func(all ...[]byte) []byte { return certtest.PEM("CERTIFICATE", all...) }
	crt, key := chain(leaf), certtest.PEM("PRIVATE KEY", pkcs8)
	both := slices.Concat([]byte("Bag Attributes\n"), key, crt)
	windows := func(b []byte) []byte { return []byte("\ufeff" + strings.ReplaceAll(string(b), "\n", "\r\n")) }
	padded := slices.Concat(crt, bytes.Repeat([]byte("\n"), maxInput-len(crt)))
	read := func(certificate, key []byte) (Identity, error) {
		dir := t.TempDir()
		for name, b := range map[string][]byte{"crt": certificate, "key": key} {
			if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return Read(filepath.Join(dir, "crt"), filepath.Join(dir, "key"), time.Now())
	}

	// Each case has the two files, followed by the expected chain.
	for name, files := range map[string][][]byte{
		"PKCS #1":           {chain(aws), awsKey, aws},
		"openssl ecparam":   {crt, slices.Concat(certtest.PEM("EC PARAMETERS", []byte{6}), certtest.PEM("EC PRIVATE KEY", sec1)), leaf},
		"full chain":        {chain(leaf, root), key, leaf, root},
		"two issuers":       {chain(leaf, aws, root), key, leaf, aws, root},
		"root first":        {chain(root, aws, leaf), key, leaf, aws, root},
		"one file":          {both, both, leaf},
		"DER":               {leaf, pkcs8, leaf},
		"Windows text":      {windows(crt), windows(key), leaf},
		"at the size limit": {padded, key, leaf},
	} {
		id, err := read(files[0], files[1])
		if err == nil {
			_, err = id.keyPair()
		}
		if err != nil || !slices.EqualFunc(id.Chain, files[2:], bytes.Equal) {
			t.Errorf("%s: %d certificates, %v", name, len(id.Chain), err)
		}
	}
	for want, files := range map[string][2][]byte{
		`found "PRIVATE KEY"`:         {key, crt},
		`found "PUBLIC KEY"`:          {crt, certtest.PEM("PUBLIC KEY", pair.Leaf.RawSubjectPublicKeyInfo)},
		`found "CERTIFICATE REQUEST"`: {certtest.PEM("CERTIFICATE REQUEST", leaf), key},
		"does not match":              {crt, awsKey},
		`which is for "CN=root"`:      {chain(root), key},
		"expired on":                  {chain(expired), awsKey},
		"passphrase":                  {crt, certtest.PEM("ENCRYPTED PRIVATE KEY", []byte{1})},
		"openssl pkey":                {crt, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Headers: map[string]string{"DEK-Info": "AES-256-CBC,00"}, Bytes: []byte{1}})},
		"openssl pkcs12":              {{0x30, 5, 2, 1, 3, 0x30, 0}, key},
		"2 private keys":              {crt, slices.Concat(key, awsKey)},
		"truncated":                   {slices.Concat(crt, crt[:100]), key},
		"PEM or DER":                  {nil, key},
		"key: read":                   {crt, append(padded, '\n')},
		"x509: ":                      {chain(leaf, []byte{1}), key},
		"certificate in PEM or DER":   {{0x30, 5, 2, 1, 4, 0x30, 0}, key},
		"64 KiB":                      {append(padded, '\n'), key},
	} {
		if _, err := read(files[0], files[1]); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version":1,"identities":[{"chain":[],"key":"AA=="}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, _ := parseRecord(b)
		for _, id := range r.Identities {
			if len(id.Chain) == 0 {
				t.Error("an identity has no certificate")
			}
		}
	})
}
