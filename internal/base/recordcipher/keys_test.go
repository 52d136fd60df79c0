package recordcipher

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"testing"
)

// The tests of engine/aggregate/seal compare the records with those of the RFCs, crypto/tls and OpenSSL.

var head = [3]byte{23, 3, 3}

func newKeys(t *testing.T, number uint16) *Keys {
	t.Helper()
	p := Find(number)
	k, err := NewKeys(p, bytes.Repeat([]byte{7}, p.SecretLen()))
	if err != nil {
		t.Fatalf("deriving keys for %s: %v", p.Name, err)
	}
	return k
}

// fromHex reads hex digits, as an RFC prints them.
func fromHex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.Join(strings.Fields(s), ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestClear checks that Clear erases every copy of the secret that the Keys hold directly.
func TestClear(t *testing.T) {
	for i := range Suites {
		s := Suites[i].Name
		k := newKeys(t, Suites[i].Number)
		k.Seal(nil, head, new([8]byte), []byte("inner"), 1)
		k.XOR(make([]byte, 5), []byte("inner"), 1, new([8]byte), 0)
		material, key := k.material, k.key
		k.Clear()
		k.Clear()
		for name, b := range map[string][]byte{
			"material": material, "key": key, "iv": k.iv[:], "nonce": k.nonce[:],
			"counter": k.ctr.counter[:], "stream": k.ctr.stream[:],
		} {
			if !bytes.Equal(b, make([]byte, len(b))) {
				t.Errorf("%s: %s is not cleared", s, name)
			}
		}
		if k.Material() != nil || k.aead != nil || k.ctr.block != nil {
			t.Errorf("%s: something is held", s)
		}
	}
}

// TestAdditionalData12 checks that TLS 1.2 authenticates the sequence number, type, version and length (RFC 5246
// section 6.2.3.3).
func TestAdditionalData12(t *testing.T) {
	k := newKeys(t, 0xC02B)
	aad := k.additional([3]byte{22, 3, 3}, 0x0102030405060708, 0x090a)
	if want := []byte{1, 2, 3, 4, 5, 6, 7, 8, 22, 3, 3, 9, 10}; !bytes.Equal(aad, want) {
		t.Errorf("%x, want %x", aad, want)
	}
}

// TestPRF checks the TLS 1.2 PRF with SHA-256 against the vector posted to the IETF's TLS list,
// www.ietf.org/mail-archive/web/tls/current/msg03416.html.
func TestPRF(t *testing.T) {
	secret := fromHex(t, "9b be 43 6b a9 40 f0 17 b1 76 52 84 9a 71 db 35")
	seed := append([]byte("test label"), fromHex(t, "a0 ba 9f 93 6c da 31 18 27 a6 f7 96 ff d5 19 8c")...)
	want := fromHex(t, `e3 f2 29 ba 72 7b e1 7b 8d 12 26 20 55 7c d4 53 c2 aa b2 1d 07 c3 d4 95 32 9b 52 d4 e6 1e db 5a
		6b 30 17 91 e9 0d 35 c9 c9 a4 6b 4e 14 ba f9 af 0f a0 22 f7 07 7d ef 17 ab fd 37 97 c0 56 4b ab
		4f bc 91 66 6e 9d ef 9b 97 fc e3 4f 79 67 89 ba a4 80 82 d1 22 ee 42 c5 a7 2e 5a 51 10 ff f7 01
		87 34 7b 66`)
	if got := prf(sha256.New, secret, seed, len(want)); !bytes.Equal(got, want) {
		t.Errorf("prf = %x, want %x", got, want)
	}
}
