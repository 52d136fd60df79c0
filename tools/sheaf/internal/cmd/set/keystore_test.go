//go:build unix

package set

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"sheaf/engine/credentials"
	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tools/sheaf/internal/clitest"
)

const host = "mqtt.example.net"

func require(t *testing.T, programs ...string) {
	t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip("needs " + name)
		}
	}
}

// shell runs a line without a terminal, so that the programs read their passwords from the input.
func shell(dir, line, input string) ([]byte, error) {
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir, cmd.Stdin, cmd.SysProcAttr = dir, strings.NewReader(input), &syscall.SysProcAttr{Setsid: true}
	return cmd.CombinedOutput()
}

// convert runs the command for a file, and returns that command with the file that it has written.
func convert(t *testing.T, source, input string) (string, credentials.File) {
	t.Helper()
	dir := t.TempDir()
	target := filepath.Join(dir, "the broker's.pem")
	c, err := planConversion(conversionRequest{Source: source, Target: target, Host: host})
	if c == nil {
		t.Fatalf("the file is not recognised: %v", err)
	}
	if out, err := shell(dir, c.Command, input); err != nil {
		t.Fatalf("running the suggested command %s: %v\n%s", c.Command, err, out)
	}
	if info, err := os.Stat(target); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("%s has written %v, %v", c.Command, info, err)
	}
	return c.Command, credentials.File{Path: target, Content: []byte(clitest.ReadText(t, target))}
}

func wantPair(t *testing.T, certificate, key credentials.File) *x509.Certificate {
	t.Helper()
	pair, err := credentials.ParsePair(certificate, key)
	if err != nil || pair.Flaw != nil || pair.Leaf.Subject.CommonName != host {
		t.Fatalf("parsing the pair gives %v with the flaw %v, want neither, and the host's certificate:\n%s", err, pair.Flaw, certificate.Content)
	}
	return pair.Leaf
}

func TestOpenSSLCommandsConvert(t *testing.T) {
	require(t, "openssl")
	if out, _ := shell("", "openssl version", ""); !strings.HasPrefix(string(out), "OpenSSL ") || strings.HasPrefix(string(out), "OpenSSL 1.") {
		t.Skip("needs OpenSSL 3")
	}
	const export, legacy = "pkcs12 -export -in own.crt -inkey own.key ", " -provider legacy -provider default"
	for arguments, password := range map[string]string{
		export:              "secret",
		export + " ":        "",
		export + "-legacy":  "secret",
		export + "-legacy ": "",
		export + "-certpbe PBE-SHA1-3DES -keypbe PBE-SHA1-3DES": "secret",
		"pkcs8 -topk8 -in own.key":                              "secret",
		"pkcs8 -topk8 -in own.key -outform DER":                 "secret",
		"pkcs8 -topk8 -in own.key -v1 PBE-MD5-DES" + legacy:     "secret",
		"pkcs8 -topk8 -in own.key -v2 des-cbc" + legacy:         "secret",
		"ec -in own.key -des3":                                  "secret",
		"ec -in own.key -des" + legacy:                          "secret",
	} {
		t.Run(arguments, func(t *testing.T) {
			dir := t.TempDir()
			path, _ := certtest.Write(t, dir, "own", certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{Name: host}))
			if out, err := shell(dir, "openssl "+arguments+" -out 'a store' -passout pass:"+password, ""); err != nil {
				t.Fatalf("creating the key store with OpenSSL: %v\n%s", err, out)
			}
			command, converted := convert(t, dir+"/a store", password+"\n")
			if options, _, _ := strings.Cut(command, " -in "); strings.Contains(options, "legacy") != strings.Contains(arguments, "legacy") {
				t.Errorf("the legacy provider is missing or needless: %s", command)
			}
			if _, err := shell(dir, command, "wrong\n"); err == nil || clitest.ReadText(t, converted.Path) != string(converted.Content) {
				t.Errorf("a wrong password has passed, or has changed the file")
			}
			certificate := converted
			if !strings.HasPrefix(arguments, export) {
				certificate.Content = []byte(clitest.ReadText(t, path))
			}
			wantPair(t, certificate, converted)
		})
	}
}

// keytool has made these stores. The key in the first has a password of its own.
func TestKeytoolCommandsConvert(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	for name, passwords := range map[string]string{"keypass.jks": "secret\nkeypass\n", "store.jceks": "secret\n"} {
		t.Run(name, func(t *testing.T) {
			source, err := filepath.Abs("testdata/" + name)
			clitest.Must(t, err)
			if c, _ := planConversion(conversionRequest{Source: source}); c == nil || c.What != "is a Java key store" {
				t.Fatalf("it is taken for %+v", c)
			}
			require(t, "keytool", "openssl")
			_, converted := convert(t, source, passwords)
			wantPair(t, converted, converted)
		})
	}
}

// acmeEntryOf returns a certificate as Traefik stores it, with the keys that its release uses.
func acmeEntryOf(t *testing.T, c tls.Certificate, keys string) json.RawMessage {
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	clitest.Must(t, err)
	name := strings.Fields(keys)
	chain, _ := json.Marshal(certtest.PEM("CERTIFICATE", c.Certificate...))
	private, _ := json.Marshal(certtest.PEM("PRIVATE KEY", key))
	return json.RawMessage(`{"` + name[0] + `": {"` + name[1] + `": "` + c.Leaf.DNSNames[0] + `"}, "` +
		name[2] + `": ` + string(chain) + `, "` + name[3] + `": ` + string(private) + `}`)
}

func TestACMECommandTakesTheHostsCertificate(t *testing.T) {
	ca := certtest.NewCA(t, "R3")
	issue := func(ca *certtest.CA, names ...string) tls.Certificate {
		return ca.Issue(t, certtest.Leaf{Name: host, Hosts: names})
	}
	own, staging := issue(ca, "iot.example.net", host), issue(certtest.NewCA(t, "(STAGING) R3"), host)
	store := func(keys string, certificates ...tls.Certificate) string {
		var entries []string
		for _, c := range certificates {
			entries = append(entries, string(acmeEntryOf(t, c, keys)))
		}
		return `{"Account": {"Email": "ops@example.net"}, "Certificates": [` + strings.Join(entries, ",") + `]}`
	}
	const v1, v2 = "Domain Main Certificate Key", "domain main certificate key"
	all := []tls.Certificate{issue(ca, "www.example.org"), issue(ca, "*.example.net"), own, issue(ca, "www.example.com")}
	for name, text := range map[string]string{
		"Traefik 1": store(v1, all...),
		"Traefik 2": `{"a-test": ` + store(v2, staging) + `, "empty": {"Account": null, "Certificates": null}, "let's": ` + store(v2, all...) + `}`,
	} {
		t.Run(name, func(t *testing.T) {
			source := t.TempDir() + "/acme.json"
			clitest.WriteText(t, source, text)
			if _, err := planConversion(conversionRequest{Source: source, Host: "192.0.2.3"}); err == nil || !strings.Contains(err.Error(), "no certificate for 192.0.2.3") {
				t.Errorf("for another host: %v", err)
			}
			require(t, "jq")
			command, converted := convert(t, source, "")
			if leaf := wantPair(t, converted, converted); !leaf.Equal(own.Leaf) {
				t.Errorf("%s has taken the certificate for %q", command, leaf.DNSNames)
			}
			clitest.WriteText(t, source, strings.ReplaceAll(text, "iot.example.net", "gone.example.net"))
			if _, err := shell("", command, ""); err == nil || clitest.ReadText(t, converted.Path) != string(converted.Content) {
				t.Errorf("a missing certificate has passed, or has changed the file")
			}
		})
	}
}

func TestOtherFilesAreNotRecognised(t *testing.T) {
	certificate, key := certtest.Write(t, t.TempDir(), "own", certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{}))
	for _, text := range []string{"", "{}", `{"a": {"b": 1}}`, "null", clitest.ReadText(t, certificate), clitest.ReadText(t, key)} {
		if c, err := (conversionRequest{}).convert([]byte(text)); c != nil || err != nil {
			t.Errorf("convert(%q) = %+v, %v, want no conversion and no error", text, c, err)
		}
	}
}

func FuzzConvert(f *testing.F) {
	f.Add([]byte(`{"le": {"Certificates": [{"certificate": "AA=="}]}}`))
	f.Add([]byte("\x30\x80\x02\x01\x03"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if c, _ := (conversionRequest{Source: "a", Target: "b", Host: host}).convert(file); c != nil && strings.ContainsAny(c.Command, "\r\n") {
			t.Errorf("the command %q has several lines", c.Command)
		}
	})
}
