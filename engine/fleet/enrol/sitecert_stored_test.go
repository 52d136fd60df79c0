package enrol

import (
	"crypto/x509"
	"testing"

	"sheaf/internal/testbed/stored"
)

// Devices trust the stored CA, so a repeated join must keep it.
func TestStoredCAOpens(t *testing.T) {
	stored.Each(t, "ca", func(t *testing.T, f stored.Files) {
		const name = "broker.example.com"
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(f.Text(CAFile)))
		if err := Ensure(f.Dir, name); err != nil {
			t.Fatal(err)
		}

		pair, err := load(f.Dir)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: roots}); err != nil {
			t.Errorf("a device refuses the certificate: %v", err)
		}
	})
}
