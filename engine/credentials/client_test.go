package credentials

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/testenv"
)

// presented returns the common name of the certificate that is used for a device.
func presented(c *Client, device string) (string, error) {
	cfg, err := c.Config(device)
	if err != nil {
		return "", err
	}
	pair, err := cfg.GetClientCertificate(nil)
	return pair.Leaf.Subject.CommonName, err
}

func TestIdentitySelectsOnlyItsOwnFiles(t *testing.T) {
	ca, dir := certtest.NewCA(t, "ca"), filepath.Join(t.TempDir(), "devices")
	if err := os.MkdirAll(filepath.Join(dir, "old"), 0o700); err != nil {
		t.Fatal(err)
	}
	c, err := OpenClient(ClientConfig{Identities: dir})
	if err != nil {
		t.Fatal(err)
	}
	longest := strings.Repeat("n", maxIdentity)
	for name, valid := range map[string]bool{
		"plc-7": true, "Pumpe Süd": true, "a..b": true, "00:1b:44": true, longest: true,
		"../server": false, "old/plc": false, "old/../other": false, "/rooted": false, `a\b`: false, "": false, ".": false, "..": false, ".hidden": false, "a\nb": false,
	} {
		certificate, key := certtest.Write(t, dir, "new", ca.Issue(t, certtest.Leaf{Name: "for " + name}))
		if err := errors.Join(os.Rename(certificate, filepath.Join(dir, name+".crt")), os.Rename(key, filepath.Join(dir, name+".key"))); err != nil {
			t.Fatal(err)
		}
		if got, err := presented(c, name); valid && got != "for "+name || !valid && !errors.Is(err, ErrIdentity) {
			t.Errorf("%q got the certificate %q: %v", name, got, err)
		}
	}
	for _, name := range []string{"unknown", "PLC-7", "plc-7\x00", longest + "n"} {
		if got, err := presented(c, name); !errors.Is(err, ErrIdentity) {
			t.Errorf("%q got the certificate %q: %v", name, got, err)
		}
	}
}

func TestClientFollowsItsFiles(t *testing.T) {
	ca, dir := certtest.NewCA(t, "ca"), t.TempDir()
	certificate, key := certtest.Write(t, dir, "client", ca.Issue(t, certtest.Leaf{Name: "first"}))
	c, err := OpenClient(ClientConfig{Certificate: certificate, PrivateKey: key})
	if err != nil {
		t.Fatal(err)
	}
	want := func(name string, faulty bool) {
		t.Helper()
		got, _ := presented(c, "")
		if _, err := c.Check(); got != name || (err != nil) != faulty {
			t.Errorf("presented %q, want %q; fault: %v", got, name, err)
		}
	}
	certtest.WriteFile(t, key, []byte("incomplete"))
	want("first", true)
	certtest.Write(t, dir, "client", ca.Issue(t, certtest.Leaf{Name: "renewed"}))
	want("renewed", false)
}
