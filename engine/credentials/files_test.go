package credentials

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/testbed/certtest"
)

func TestFileSizeLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "crl")
	for _, size := range []int64{maxFile, maxFile + 1} {
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
			t.Fatal(err)
		}
		_, _, err := readFile(path, false)
		if size == maxFile && err != nil || size > maxFile && !errors.As(err, new(*boundedfile.TooLargeError)) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

// Every PEM block has a byte-order mark, as after concatenating files that were saved on Windows.
func TestByteOrderMarks(t *testing.T) {
	b := newFixture(t, func(b *fixture) {
		b.cfg.ClientCA = b.file("ca.crt", certtest.PEM("CERTIFICATE", certtest.NewCA(t, "another").Certificate.Raw, b.ca.Certificate.Raw))
		b.cfg.CRL = b.file("ca.crl", certtest.PEM("X509 CRL", b.ca.Revoke(t, time.Now().Add(time.Hour))))
		for _, path := range []string{b.cfg.Certificate, b.cfg.PrivateKey, b.cfg.ClientCA, b.cfg.CRL} {
			text, _ := os.ReadFile(path)
			text = bytes.ReplaceAll(text, []byte("-----BEGIN"), []byte("\ufeff-----BEGIN"))
			certtest.WriteFile(t, path, bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")))
		}
	})
	b.serves(b.client(b.ca.Issue(t, certtest.Leaf{Name: "plc"})), 2)
	if _, err := OpenClient(ClientConfig{CA: b.cfg.ClientCA, Certificate: b.cfg.Certificate, PrivateKey: b.cfg.PrivateKey}); err != nil {
		t.Error(err)
	}
}

func TestKeyMountedAsCredential(t *testing.T) {
	b := newFixture(t, nil)
	t.Setenv("CREDENTIALS_DIRECTORY", b.dir)
	for mode, want := range map[os.FileMode]error{0o440: nil, 0o444: ErrPermissions} {
		if err := os.Chmod(b.cfg.PrivateKey, mode); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(b.cfg); !errors.Is(err, want) {
			t.Errorf("mode %v: got %v, want %v", mode, err, want)
		}
	}
}
