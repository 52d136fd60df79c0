package credentials

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/testbed/certtest"
)

// wantIdentity checks which certificate is presented for a device. If want is nil, it must be refused.
func wantIdentity(t *testing.T, c *Client, device, want *tls.Certificate) {
	t.Helper()
	cfg, err := c.ConfigFor(Device{Name: device.Leaf.Subject.CommonName, Certificate: device.Leaf})
	switch {
	case want == nil && !errors.Is(err, ErrIdentity):
		t.Errorf("the device was not refused: %v", err)
	case want == nil:
	case err != nil:
		t.Error(err)
	default:
		if got, _ := cfg.GetClientCertificate(nil); !got.Leaf.Equal(want.Leaf) {
			t.Error("the device got another certificate")
		}
	}
}

func TestCertificateSelectsIdentity(t *testing.T) {
	type files map[string]*tls.Certificate
	local, cloud := certtest.NewCA(t, "local"), certtest.NewCA(t, "cloud")
	issue := func(ca *certtest.CA, name string) *tls.Certificate {
		return new(ca.Issue(t, certtest.Leaf{Name: name}))
	}
	aws1, aws2, unnamed := issue(cloud, awsCommonName), issue(cloud, awsCommonName), issue(local, "")
	plc1, plc2, plc3, mapped := issue(local, "plc"), issue(local, "plc"), issue(local, "plc"), issue(cloud, "plc")
	for name, test := range map[string]struct {
		files        files
		device, want *tls.Certificate
	}{
		"own copy":              {files{"a": aws1, "b": aws2}, aws2, aws2},
		"own copy before name":  {files{"plc": plc1, "b": plc2}, plc2, plc2},
		"no common name":        {files{"a": unnamed}, unnamed, unnamed},
		"own under AWS name":    {files{awsCommonName: aws1}, aws1, aws1},
		"other under AWS name":  {files{awsCommonName: aws1}, aws2, nil},
		"shared name":           {files{"plc": plc1, "b": plc2}, plc3, nil},
		"hidden copy":           {files{".a": plc1}, plc1, nil},
		"renewed at the device": {files{"plc": plc1, "backup": plc1}, plc2, plc1},
		"another CA":            {files{"plc": mapped, "old": issue(cloud, "plc")}, plc1, mapped},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			certtest.WriteFile(t, filepath.Join(dir, "broken.crt"), []byte("incomplete"))
			for name, pair := range test.files {
				certtest.Write(t, dir, name, *pair)
			}
			c, err := OpenClient(ClientConfig{Identities: dir})
			if err != nil {
				t.Fatal(err)
			}
			wantIdentity(t, c, test.device, test.want)
		})
	}
}

func TestSubjectSerialNumberShowsASharedName(t *testing.T) {
	ca := certtest.NewCA(t, "ca")
	stored, device := ca.Issue(t, certtest.Leaf{Name: "plc"}).Leaf, ca.Issue(t, certtest.Leaf{Name: "plc"}).Leaf
	stored.Subject.SerialNumber = "1"
	index := identityIndex{"plc": newIndexEntry(stored, fileVersion{})}
	for unit, want := range map[string]bool{"": false, "1": false, "2": true} {
		device.Subject.SerialNumber = unit
		if _, shared := index.find(device); shared != want {
			t.Errorf("serialNumber %q: shared is %v", unit, shared)
		}
	}
}

func TestIdentitiesFollowTheirFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, dir := certtest.NewCA(t, "ca"), t.TempDir()
		first, second := ca.Issue(t, certtest.Leaf{Name: "first"}), ca.Issue(t, certtest.Leaf{Name: "its replacement"})
		_, key := certtest.Write(t, dir, "a", first)
		c, err := OpenClient(ClientConfig{Identities: dir})
		if err != nil {
			t.Fatal(err)
		}
		wantIdentity(t, c, &first, &first)
		certtest.Write(t, dir, "a", second)
		wantIdentity(t, c, &first, nil)
		time.Sleep(interval)
		wantIdentity(t, c, &second, &second)
		if err := os.Remove(key); err != nil {
			t.Fatal(err)
		}
		wantIdentity(t, c, &second, nil)
	})
}
