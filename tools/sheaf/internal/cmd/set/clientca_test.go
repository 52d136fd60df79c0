//go:build !slim

package set

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
	"sheaf/tools/sheaf/internal/clitest"
)

const adoptTLS = "adopt+=mqtt.example.net:8883"

// newAuthority returns a CA with its key. It is a root if the parent is nil.
func newAuthority(t *testing.T, name string, parent *tls.Certificate, edits ...func(*x509.Certificate)) tls.Certificate {
	key := certtest.NewKey(t)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	for _, edit := range edits {
		edit(template)
	}
	if parent == nil {
		parent = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent.Leaf, key.Public(), parent.PrivateKey)
	clitest.Must(t, err)
	leaf, err := x509.ParseCertificate(der)
	clitest.Must(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func (h *testHub) caFlags(name string, c tls.Certificate) string {
	return strings.NewReplacer("--certificate", "--client-ca", "--key", "--client-ca-key").Replace(h.flags(name, c))
}

// listen gives the broker a listener with a new certificate, and returns the flags for that.
func (h *testHub) listen(cfg *tls.Config) string {
	own := certtest.NewCA(h.t, "Web CA").Issue(h.t, certtest.Leaf{Hosts: []string{"mqtt.example.net"}})
	cfg.Certificates = []tls.Certificate{own}
	h.listeners["192.0.2.3:8883"] = cfg
	return h.flags("own", own)
}

func TestAdviceFollowsTheRequestForClientCertificates(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(fmt.Sprint("required in ", tls.VersionName(version)), func(t *testing.T) {
			h := newTestHub(t)
			flags, before := h.listen(&tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: version}), h.files()
			h.set(flags+adoptTLS, 2, "requires client certificates", clientCAFlags, "key log", "site identities")
			if after := h.files(); after != before {
				t.Errorf("the refusal leaves:\n%s", after)
			}
			h.set(adoptTLS, 0, "saves little", brokerFlags+" "+clientCAFlags)
			h.set(flags+h.caFlags("ca", newAuthority(t, "Devices", nil))+adoptTLS, 0, "each site terminates TLS", "pose as any device", "hash", "reset once")
		})
		t.Run(fmt.Sprint("optional in ", tls.VersionName(version)), func(t *testing.T) {
			t.Parallel() // The command waits for a refusal that never comes.
			h := newTestHub(t)
			flags := h.listen(&tls.Config{ClientAuth: tls.RequestClientCert, MaxVersion: version})
			h.set(adoptTLS, 0, "saves little", brokerFlags+" -c", "If your devices present one, add "+clientCAFlags)
			h.set(flags+adoptTLS, 0, "each site terminates TLS", "Devices that present one stay encrypted")
		})
	}
}

func TestHubKeepsTheDevicesCAUntilItIsToldToForget(t *testing.T) {
	h := newTestHub(t)
	flags, ca := h.listen(&tls.Config{ClientAuth: tls.RequireAnyClientCert}), h.caFlags("ca", newAuthority(t, "Devices", nil))
	for forget, want := range map[string]string{
		adoptTLS + " --unset client_ca": "its TLS stays encrypted",
		"adopt-=mqtt.example.net:8883":  "forgotten its certificate and the key of its devices' CA",
	} {
		h.set(flags+ca+adoptTLS, 0)
		for _, again := range []string{adoptTLS, flags + adoptTLS} {
			h.set(again, 0, "keeps the devices' CA", adoptTLS+" --unset client_ca")
			clitest.WantWords(t, h.files(), `client_ca = "`+h.dir+`/ca.crt"`, `client_ca_key = "`+h.dir+`/ca.key"`, "mqtt.example.net_8883.client-ca.pem")
		}
		h.set(forget, 0, "has forgotten", want)
		if files := h.files(); strings.Contains(files, "client_ca") || strings.Contains(files, "client-ca") {
			t.Errorf("%s leaves:\n%s", forget, files)
		}
	}
}

func TestUnusableClientCAChangesNothing(t *testing.T) {
	h := newTestHub(t)
	flags, before := h.listen(&tls.Config{ClientAuth: tls.RequireAnyClientCert}), h.files()
	with := func(name string, edit func(*x509.Certificate)) string {
		return flags + h.caFlags(name, newAuthority(t, name, nil, edit))
	}
	ca := h.caFlags("ca", newAuthority(t, "Devices", nil))
	for line, want := range map[string]string{
		ca:                               "need --certificate and --key",
		flags + "--client-ca ca.crt":     "belong together",
		flags + "--client-ca-key ca.key": "belong together",
		flags + ca + "--unset client_ca": "choose either",
		flags + "client_ca=ca.crt":       clientCAFlags,
		flags + strings.Replace(ca, "ca.key", "own.key", 1):                                    "own.key does not match",
		flags + strings.Replace(ca, "ca.key", "missing.key", 1):                                "missing.key",
		with("leaf", func(c *x509.Certificate) { c.IsCA = false }):                             "not a CA's",
		with("crl", func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageCRLSign }):           "may not sign",
		with("old", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }):   "old.crt expired",
		with("new", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour / 2) }): "new.crt is not valid before",
	} {
		h.set(line+" "+adoptTLS, 2, want)
		if after := h.files(); after != before {
			t.Fatalf("%s leaves:\n%s", line, after)
		}
	}
}

func TestSetWarnsOfACAThatTheListenerHasNoUseFor(t *testing.T) {
	root, other := newAuthority(t, "Root", nil), newAuthority(t, "Other", nil)
	upper := newAuthority(t, "Upper", &root)
	ca := newAuthority(t, "Devices", &upper)
	ca.Certificate = slices.Concat(root.Certificate, other.Certificate, ca.Certificate, upper.Certificate)
	accepting := func(listed tls.Certificate) *tls.Config {
		pool := x509.NewCertPool()
		pool.AddCert(listed.Leaf)
		return &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool}
	}
	for name, c := range map[string]struct {
		listener *tls.Config
		warning  string
	}{
		"the CA itself":            {accepting(ca), ""},
		"its root":                 {accepting(root), ""},
		"no list":                  {&tls.Config{ClientAuth: tls.RequireAnyClientCert}, ""},
		"another CA of the bundle": {accepting(other), `neither "CN=Devices" nor its issuers`},
		"no request":               {&tls.Config{}, "asks for no client certificate"},
	} {
		h := newTestHub(t)
		out := h.set(h.listen(c.listener)+h.caFlags("bundle", ca)+adoptTLS, 0)
		if _, warning, _ := strings.Cut(out, "Warning: "); !strings.Contains(warning, c.warning) || c.warning == "" && warning != "" {
			t.Errorf("%s: want the warning %q in:\n%s", name, c.warning, out)
		}
	}
}

func TestSetTakesOneFileOfEachKind(t *testing.T) {
	h := newTestHub(t)
	other := h.flags("other", newAuthority(t, "Other", nil))
	flags := h.listen(&tls.Config{ClientAuth: tls.RequireAnyClientCert})
	oldCA, newCA := h.caFlags("old", newAuthority(t, "Old", nil)), h.caFlags("new", newAuthority(t, "New", nil))
	h.set(flags+oldCA+newCA+adoptTLS, 2, `"--client-ca"`, "already names "+h.dir+"/old.crt")
	if out := h.set(flags+flags+newCA+newCA+adoptTLS, 0); strings.Contains(out, "Warning") {
		t.Errorf("the same files cause a warning:\n%s", out)
	}
	clitest.WantWords(t, h.files(), `client_ca = "`+h.dir+`/new.crt"`)
	h.set(flags+oldCA+adoptTLS, 0, "old.crt replaces "+h.dir+"/new.crt")
	h.set(other+flags+adoptTLS, 2, `"--certificate"`, "already names "+h.dir+"/other.crt")
}
