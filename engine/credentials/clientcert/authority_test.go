package clientcert

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	_ "sheaf/internal/testbed/testenv"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newKey() crypto.Signer { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

// issue completes a template, and signs it. A nil issuer makes it self-signed.
func issue(c x509.Certificate, key crypto.Signer, issuer *tls.Certificate) *tls.Certificate {
	c.SerialNumber = big.NewInt(77)
	if c.NotAfter.IsZero() {
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: &c, PrivateKey: key}
	}
	der := must(x509.CreateCertificate(rand.Reader, &c, issuer.Leaf, key.Public(), issuer.PrivateKey))
	return &tls.Certificate{Certificate: [][]byte{der}, Leaf: must(x509.ParseCertificate(der)), PrivateKey: key}
}

func caNamed(name string) x509.Certificate {
	return x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true}
}

var pump = x509.Certificate{
	Subject: pkix.Name{CommonName: "pump", Organization: []string{"plant"}}, DNSNames: []string{"pump.example.net"},
	ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, SubjectKeyId: []byte{1, 2},
	ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 32473, 1}, Value: []byte{5, 0}}},
}

// wantCopy checks that a copy differs from its original only in the key and the signature.
func wantCopy(t *testing.T, a *Authority, chain [][]byte) {
	t.Helper()
	presented, err := a.Copy(chain)
	if err != nil {
		t.Fatal(err)
	}
	original, copied := must(x509.ParseCertificate(chain[0])), must(x509.ParseCertificate(presented.Certificate[0]))
	if err := copied.CheckSignatureFrom(a.Certificate()); err != nil {
		t.Error(err)
	}
	if !presented.PrivateKey.(*ecdsa.PrivateKey).PublicKey.Equal(copied.PublicKey) || !reflect.DeepEqual(presented.Certificate[1:], chain[1:]) {
		t.Error("the copy has another key than the hub, or other intermediates than the device")
	}
	for _, c := range []*x509.Certificate{original, copied} {
		c.Raw, c.RawTBSCertificate, c.RawSubjectPublicKeyInfo, c.Signature, c.PublicKey, c.PublicKeyAlgorithm = nil, nil, nil, nil, nil, 0
	}
	if !reflect.DeepEqual(original, copied) {
		t.Errorf("the copy is\n%+v, but the original\n%+v", copied, original)
	}
}

func TestCopyDiffersOnlyInItsKey(t *testing.T) {
	root, rsaKey := issue(caNamed("root"), newKey(), nil), must(rsa.GenerateKey(nil, minRSABits))
	for algorithm := range signerOptions {
		t.Run(algorithm.String(), func(t *testing.T) {
			key := newKey()
			if strings.Contains(algorithm.String(), "RSA") {
				key = rsaKey
			} else if algorithm == x509.PureEd25519 {
				key = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
			}
			intermediate, template := issue(caNamed("devices"), key, root), pump
			template.SignatureAlgorithm = algorithm
			wantCopy(t, must(NewAuthority(intermediate)), append(issue(template, rsaKey, intermediate).Certificate, intermediate.Certificate[0]))
		})
	}
}

// Most tutorials make certificates of version 1, which crypto/x509 cannot write.
func TestCopiesWhatOpenSSLHasIssued(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	cmd := exec.Command("sh", "-ec", `new='-nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'
		openssl req -x509 $new -subj /CN=root -keyout ca.key -out ca.crt
		openssl req -new $new -subj /O=plant/CN=pump -keyout pump.key -out csr
		openssl x509 -req -in csr -CA ca.crt -CAkey ca.key -CAcreateserial -outform DER -out pump.der`)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("issuing a certificate with OpenSSL: %v: %s", err, out)
	}
	ca := must(tls.LoadX509KeyPair(filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key")))
	wantCopy(t, must(NewAuthority(&ca)), [][]byte{must(os.ReadFile(filepath.Join(dir, "pump.der")))})
}

func TestWhatIsNotCopied(t *testing.T) {
	ca := issue(caNamed("devices"), newKey(), nil)
	a, below := must(NewAuthority(ca)), issue(caNamed("below"), newKey(), ca)
	signer := pump
	signer.KeyUsage = x509.KeyUsageCertSign
	for name, c := range map[string]struct {
		device *tls.Certificate
		want   error
	}{
		"another CA":            {issue(pump, newKey(), issue(caNamed("other"), newKey(), nil)), ErrOtherIssuer},
		"a CA of the same name": {issue(pump, newKey(), issue(caNamed("devices"), newKey(), nil)), ErrOtherIssuer},
		"self-signed":           {issue(pump, newKey(), nil), ErrOtherIssuer},
		"issued indirectly":     {issue(pump, newKey(), below), ErrOtherIssuer},
		"the CA itself":         {ca, errIsCA},
		"an intermediate":       {below, errIsCA},
		"may sign certificates": {issue(signer, newKey(), ca), errIsCA},
		"the CA's name":         {issue(x509.Certificate{Subject: ca.Leaf.Subject}, newKey(), ca), errIsCA},
		"a short key":           {issue(pump, must(rsa.GenerateKey(nil, minRSABits-1)), ca), errWeak},
	} {
		if _, err := a.Copy(append(c.device.Certificate, below.Certificate[0])); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestCopyIsRefusedOutsideItsDates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, template := issue(caNamed("devices"), newKey(), nil), pump
		template.NotBefore, template.NotAfter = time.Now().Add(time.Second), time.Now().Add(2*time.Second)
		a, device := must(NewAuthority(ca)), issue(template, newKey(), ca)
		for second, want := range []error{ErrNotValid, nil, nil, ErrNotValid} {
			if _, err := a.Copy(device.Certificate); err != want {
				t.Errorf("after %d s: %v, want %v", second, err, want)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestCopiesAreKeptUpToABound(t *testing.T) {
	ca := issue(caNamed("devices"), newKey(), nil)
	a, device := must(NewAuthority(ca)), issue(pump, newKey(), ca)
	for i := range uint32(maxCopies - 1) {
		a.copies[sha256.Sum256(binary.BigEndian.AppendUint32(nil, i))] = []byte{0}
	}
	first, second := must(a.Copy(device.Certificate)), must(a.Copy(device.Certificate))
	if !bytes.Equal(first.Certificate[0], second.Certificate[0]) || len(a.copies) != maxCopies {
		t.Errorf("the copy was made again, or %d are kept", len(a.copies))
	}
	must(a.Copy(issue(pump, newKey(), ca).Certificate))
	if len(a.copies) != 1 {
		t.Errorf("%d copies are kept past the bound", len(a.copies))
	}
}

func TestOnlyACAIsAnAuthority(t *testing.T) {
	listsOnly := caNamed("lists")
	listsOnly.KeyUsage = x509.KeyUsageCRLSign
	for want, template := range map[string]x509.Certificate{"not a CA's": pump, "may not sign": listsOnly} {
		if _, err := NewAuthority(issue(template, newKey(), nil)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func FuzzReissue(f *testing.F) {
	ca := issue(caNamed("devices"), newKey(), nil)
	a := must(NewAuthority(ca))
	f.Add(issue(pump, newKey(), ca).Certificate[0])
	f.Fuzz(func(t *testing.T, der []byte) {
		original, err := x509.ParseCertificate(der)
		if err != nil || original.SignatureAlgorithm != x509.ECDSAWithSHA256 {
			return
		}
		reissued, err := reissue(original, a.ownInfo, a.key)
		if err == errMalformed { // crypto/x509 ignores what follows the last field.
			return
		}
		copied := must(x509.ParseCertificate(reissued))
		if !bytes.Equal(copied.RawSubjectPublicKeyInfo, a.ownInfo) || !bytes.Equal(copied.RawSubject, original.RawSubject) {
			t.Errorf("the copy of %x is %x", der, copied.Raw)
		}
	})
}
