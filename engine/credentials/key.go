package credentials

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"

	"sheaf/internal/base/usertext"
)

var errEncrypted = errors.New(`the key has a passphrase; remove it with "openssl pkey -in FILE -out NEW.key"`)

// parseKey returns the file's first key if that is usable, and an error if it is not or the file has a flaw.
func parseKey(file []byte) (crypto.Signer, error) {
	if key, err := parseDERKey(file); err == nil {
		return key, nil
	}
	var key crypto.Signer
	blocks, err := findBlocks(file, keyType)
	if len(blocks) > 0 {
		var keyErr error
		key, keyErr = parseDERKey(blocks[0].Bytes)
		err = cmp.Or(err, keyErr)
	}
	switch {
	case len(blocks) > 1:
		return key, fmt.Errorf("it holds %d private keys; put each in a file of its own", len(blocks))
	case key == nil && IsEncryptedKey(file):
		return nil, errEncrypted
	}
	return key, err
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

// IsEncryptedKey recognises an EncryptedPrivateKeyInfo (RFC 5958 section 3) in DER or PEM, and OpenSSL's older
// PEM form.
func IsEncryptedKey(file []byte) bool {
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	_, err := asn1.Unmarshal(file, &info)
	text := usertext.Decode(file)
	return err == nil || bytes.Contains(text, []byte("ENCRYPTED "+keyType)) || bytes.Contains(text, []byte("DEK-Info:"))
}
