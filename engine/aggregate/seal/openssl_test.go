package seal

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
)

// Every suite that OpenSSL 3.0 implements must reproduce a record that OpenSSL wrote.
func TestRecordsOfOpenSSL(t *testing.T) {
	text, err := os.ReadFile("testdata/openssl.txt")
	if err != nil {
		t.Fatal(err)
	}
	tested := map[Suite]bool{}
	for line := range strings.Lines(string(text)) {
		if line[0] == '#' {
			continue
		}
		var s Suite
		var name string
		var client, server, material, record []byte
		if _, err := fmt.Sscanf(line, "%x %s %x %x %x %x", &s, &name, &client, &server, &material, &record); err != nil {
			t.Fatal(err)
		}
		var number uint64
		if !s.TLS13() {
			number = 1 // The Finished has number 0.
			material, _, _ = Derive12(s, material, client, server)
		}
		k, err := NewKeys(s, material)
		if err != nil || s.String() != name {
			t.Fatalf("%s is named %v: %v", name, s, err)
		}
		inner, ok := k.Open(nil, record, number)
		if !ok || !bytes.HasPrefix(inner, []byte("a message that is longer than two blocks\n")) {
			t.Fatalf("%v: decrypted %q, %v", s, inner, ok)
		}
		checkRecord(t, k, record, inner, number)
		tested[s] = true
	}
	for _, s := range Suites() {
		if !tested[s] && !strings.HasPrefix(s.String(), "TLS_ECDHE_PSK_WITH_AES") {
			t.Errorf("%v has no recorded example", s)
		}
	}
}
