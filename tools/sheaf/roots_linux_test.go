//go:build !slim

package main

import (
	"crypto/x509"
	"os"
	"os/exec"
	"testing"
)

// A process loads its roots only once, so the test repeats itself in one that finds no CA files.
func TestPublicRootsWithoutSystemCAs(t *testing.T) {
	if os.Getenv("SSL_CERT_FILE") == os.DevNull {
		if pool, err := x509.SystemCertPool(); err != nil || pool.Equal(x509.NewCertPool()) {
			t.Fatalf("there are no roots: %v", err)
		}
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+os.DevNull, "SSL_CERT_DIR="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("the process without the system's CAs has failed: %v\n%s", err, out)
	}
}
