//go:build !slim

package set

import (
	"crypto/tls"
	"strings"
	"testing"

	"sheaf/internal/testbed/certtest"
	"sheaf/tools/sheaf/internal/clitest"
)

// The tests in keystore_test.go run the commands. These files only look like key stores.
func TestSetSaysHowToConvertKeyStores(t *testing.T) {
	h := newTestHub(t)
	flags, before := h.listen(&tls.Config{}), h.files()
	encrypted := string(certtest.PEM("ENCRYPTED PRIVATE KEY", []byte{0}))
	for name, text := range map[string]string{
		"own.p12": "\x30\x80\x02\x01\x03", "own.jks": "\xfe\xed\xfe\xed", "locked.key": encrypted,
		"both.pem": clitest.ReadText(t, h.dir+"/own.crt") + encrypted, "acme.json": `{"le": {"Account": {}}}`,
	} {
		clitest.WriteText(t, h.dir+"/"+name, text)
	}
	paths := strings.NewReplacer("NEW", h.dir+"/mqtt.example.net_8883", "DIR", h.dir)
	for line, wants := range map[string]string{
		"--certificate DIR/own.p12 --key DIR/own.p12":                    "own.p12 is a PKCS #12 archive|-in DIR/own.p12|--certificate NEW.pem --key NEW.pem|after each renewal.",
		"--certificate DIR/own.crt --key DIR/own.jks":                    "own.jks is a Java key store|keytool|--certificate DIR/own.crt --key NEW.key",
		"--certificate DIR/both.pem --key DIR/both.pem":                  "with a passphrase|--certificate DIR/both.pem --key NEW.key|renewal that changes the key",
		"--certificate DIR/acme.json --key DIR/acme.json":                "acme.json: it is Traefik's acme.json, but holds no certificate",
		flags + "--client-ca DIR/own.crt --client-ca-key DIR/locked.key": "--key DIR/own.key --client-ca DIR/own.crt --client-ca-key NEW.client-ca.key|If the CA is ever renewed",
		"--certificate DIR/own.p12 --key DIR/own.p12 --client-ca DIR/own.jks --client-ca-key DIR/own.jks window=1s": "openssl pkcs12|keytool|" +
			"sudo sheaf set --site a window=1s " + adoptTLS + " --certificate NEW.pem --key NEW.pem --client-ca NEW.client-ca.pem --client-ca-key NEW.client-ca.pem",
	} {
		h.set("--site a "+paths.Replace(line)+" adopt+=mqtts://user:secret@mqtt.example.net", 2, strings.Split(paths.Replace(wants), "|")...)
		if after := h.files(); after != before {
			t.Fatalf("%s leaves:\n%s", line, after)
		}
	}
}
