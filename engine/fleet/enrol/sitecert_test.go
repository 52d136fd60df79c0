package enrol

import (
	"bytes"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "sheaf/internal/testbed/testenv"
)

func sitecertMust(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestCertificateIsValidForOneNameAtAnyTime(t *testing.T) {
	dir := t.TempDir()
	sitecertMust(t, Ensure(dir, "broker.test"))
	pair, err := load(dir)
	sitecertMust(t, err)
	text, err := os.ReadFile(filepath.Join(dir, CAFile))
	sitecertMust(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	for _, now := range []time.Time{time.Unix(0, 0), time.Now(), time.Unix(1<<33, 0)} {
		for name, want := range map[string]bool{"broker.test": true, "a.broker.test": false, "10.99.0.1": false} {
			if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: now}); (err == nil) != want {
				t.Errorf("%s at %v: %v", name, now, err)
			}
		}
	}
	ca, err := x509.ParseCertificate(pair.Certificate[1])
	sitecertMust(t, err)
	if pair.Leaf.IsCA || bytes.Equal(ca.RawSubjectPublicKeyInfo, pair.Leaf.RawSubjectPublicKeyInfo) {
		t.Error("the stored key can sign certificates")
	}
	if len(pair.Leaf.AuthorityKeyId) == 0 || ca.KeyUsage == 0 || ca.PermittedDNSDomainsCritical {
		t.Error("OpenSSL's strict mode or mbedTLS would refuse the chain")
	}
}

func TestEnsureNeverReplacesACA(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, CAFile)
	sitecertMust(t, Ensure(dir, "broker.test"))
	before, _ := os.ReadFile(path)
	sitecertMust(t, os.Remove(path))
	sitecertMust(t, Ensure(dir, "broker.test"))
	if Ensure(dir, "other.test") == nil {
		t.Error("the certificate is accepted for another name")
	}
	sitecertMust(t, os.Remove(filepath.Join(dir, ChainFile)))
	if CheckDir(dir) == nil || Ensure(dir, "broker.test") == nil {
		t.Error("a CA without its server's certificate is accepted")
	}
	if after, _ := os.ReadFile(path); !bytes.Equal(before, after) {
		t.Error("the CA has changed")
	}
}

func TestCheckName(t *testing.T) {
	longest := strings.Repeat("a.", maxName/2) + "a"
	sitecertMust(t, CheckName(longest))
	sitecertMust(t, Ensure(t.TempDir(), longest))
	for _, name := range []string{"", "*.test", ".test", "a..test", "a.test\n", "a b", "a/b", "10.0.0.1", "::1", longest + "a"} {
		if CheckName(name) == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}

func TestOversizedChainIsRefused(t *testing.T) {
	dir := t.TempDir()
	_, err := create(dir, "broker.test")
	sitecertMust(t, err)
	chain := filepath.Join(dir, ChainFile)
	sitecertMust(t, os.Truncate(chain, maxFileSize))
	sitecertMust(t, CheckDir(dir))
	sitecertMust(t, os.Truncate(chain, maxFileSize+1))
	if err := CheckDir(dir); err == nil || !strings.Contains(err.Error(), "larger than the limit") {
		t.Errorf("the error is %v", err)
	}
}
