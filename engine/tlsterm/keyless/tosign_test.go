package keyless

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/tls"
	"strings"
	"testing"

	"golang.org/x/crypto/cryptobyte"
)

// keyExchange returns what a TLS 1.2 server signs.
func keyExchange(start string, curve tls.CurveID, point []byte) []byte {
	b := cryptobyte.NewBuilder(append([]byte(start), make([]byte, 64-len(start))...))
	b.AddUint8(3)
	b.AddUint16(uint16(curve))
	b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(point) })
	return b.BytesOrPanic()
}

func TestOnlyAServersHandshakeIsSigned(t *testing.T) {
	verify := func(role string, size int) []byte {
		return []byte(strings.Repeat(" ", 64) + "TLS 1.3, " + role + " CertificateVerify\x00" + strings.Repeat("h", size))
	}
	point := make([]byte, 32)
	for name, c := range map[string]struct {
		message []byte
		want    error
	}{
		"TLS 1.3 with SHA-256":   {verify("server", 32), nil},
		"TLS 1.3 with SHA-384":   {verify("server", 48), nil},
		"TLS 1.2":                {keyExchange("", tls.X25519, point), nil},
		"a longer transcript":    {verify("server", 49), ErrNotHandshake},
		"a client's handshake":   {verify("client", 32), ErrNotHandshake},
		"further bytes":          {append(keyExchange("", tls.X25519, point), 0), ErrNotHandshake},
		"an unknown curve":       {keyExchange("", 1, point), ErrNotHandshake},
		"a point off the curve":  {keyExchange("", tls.CurveP256, append([]byte{4}, make([]byte, 64)...)), ErrNotHandshake},
		"a certificate's shape":  {keyExchange("\x30\x62", tls.X25519, point), ErrNotHandshake},
		"a shorter ASN.1 object": {keyExchange("\x30\x61", tls.X25519, point), nil},
		"a digest":               {point, ErrNotHandshake},
	} {
		if err := (&ToSign{Message: c.message, Hash: 4}).Check(new(ecdsa.PublicKey)); err != c.want {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestAlgorithmMustFitTheKey(t *testing.T) {
	const sha1, sha256 = 2, 4
	tls12, tls13 := keyExchange("", tls.X25519, make([]byte, 32)), []byte(verifyPrefix+strings.Repeat("h", 32))
	for i, c := range []struct {
		key  crypto.PublicKey
		sign ToSign
		want error
	}{
		{new(rsa.PublicKey), ToSign{tls12, sha256, false}, nil},
		{new(rsa.PublicKey), ToSign{tls13, sha256, true}, nil},
		{new(rsa.PublicKey), ToSign{tls13, sha256, false}, ErrAlgorithm},
		{new(rsa.PublicKey), ToSign{tls12, 0, false}, ErrAlgorithm},
		{new(rsa.PublicKey), ToSign{tls12, sha1, false}, ErrAlgorithm},
		{new(ecdsa.PublicKey), ToSign{tls12, 0, false}, ErrAlgorithm},
		{new(ecdsa.PublicKey), ToSign{tls12, sha256, true}, ErrAlgorithm},
		{ed25519.PublicKey{}, ToSign{tls13, 0, false}, nil},
		{ed25519.PublicKey{}, ToSign{tls13, sha1, false}, ErrAlgorithm},
		{ed25519.PublicKey{}, ToSign{tls13, sha256, false}, ErrAlgorithm},
	} {
		if err := c.sign.Check(c.key); err != c.want {
			t.Errorf("case %d: got %v, want %v", i, err, c.want)
		}
	}
}
