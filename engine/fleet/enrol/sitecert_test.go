package enrol

import (
	"bytes"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestCertificateIsValidForOneNameAtAnyTime(t *testing.T) {
	dir := t.TempDir()
	must(t, ensureSiteCert(dir, "broker.test"))
	pair, err := loadSiteCert(dir)
	must(t, err)
	text, err := os.ReadFile(filepath.Join(dir, siteCAFile))
	must(t, err)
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
	must(t, err)
	if pair.Leaf.IsCA || bytes.Equal(ca.RawSubjectPublicKeyInfo, pair.Leaf.RawSubjectPublicKeyInfo) {
		t.Error("the stored key can sign certificates")
	}
	if len(pair.Leaf.AuthorityKeyId) == 0 || ca.KeyUsage == 0 || ca.PermittedDNSDomainsCritical {
		t.Error("OpenSSL's strict mode or mbedTLS would refuse the chain")
	}
}

func TestEnsureNeverReplacesACA(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, siteCAFile)
	must(t, ensureSiteCert(dir, "broker.test"))
	before, _ := os.ReadFile(path)
	must(t, os.Remove(path))
	must(t, ensureSiteCert(dir, "broker.test"))
	if ensureSiteCert(dir, "other.test") == nil {
		t.Error("the certificate is accepted for another name")
	}
	must(t, os.Remove(filepath.Join(dir, siteChainFile)))
	if checkSiteCertDir(dir) == nil || ensureSiteCert(dir, "broker.test") == nil {
		t.Error("a CA without its server's certificate is accepted")
	}
	if after, _ := os.ReadFile(path); !bytes.Equal(before, after) {
		t.Error("the CA has changed")
	}
}

func TestCheckName(t *testing.T) {
	longest := strings.Repeat("a.", maxHostName/2) + "a"
	must(t, checkHostName(longest))
	must(t, ensureSiteCert(t.TempDir(), longest))
	for _, name := range []string{"", "*.test", ".test", "a..test", "a.test\n", "a b", "a/b", "10.0.0.1", "::1", longest + "a"} {
		if checkHostName(name) == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}

func TestOversizedChainIsRefused(t *testing.T) {
	dir := t.TempDir()
	_, err := createSiteCert(dir, "broker.test")
	must(t, err)
	chain := filepath.Join(dir, siteChainFile)
	must(t, os.Truncate(chain, maxSiteCertFile))
	must(t, checkSiteCertDir(dir))
	must(t, os.Truncate(chain, maxSiteCertFile+1))
	if err := checkSiteCertDir(dir); err == nil || !strings.Contains(err.Error(), "larger than the limit") {
		t.Errorf("the error is %v", err)
	}
}
