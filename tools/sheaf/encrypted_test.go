package main

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/logtest"
	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/clitest"
)

// TestEncryptedInStatus has gateways carry a connection over TLS, on a port that
// says nothing.
func TestEncryptedInStatus(t *testing.T) {
	p := clitest.NewPair(t, secureEcho(t, nil))
	startPair(t, p)
	c := tls.Client(dial(t, p.Local), &tls.Config{InsecureSkipVerify: true})
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	for range 20 {
		if _, err := c.Write(make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
	}
	got := sheaf(t, nil, "status", "-v", "--control", p.Control)
	for _, want := range []string{"  not decrypted: server not named\n", "  tls (encrypted)  application_data ", "% of the traffic is encrypted (tls)", "docs/tls.md"} {
		if !strings.Contains(got.Stdout, want) {
			t.Errorf("%q is not in\n%s", want, got.Stdout)
		}
	}
	got = sheaf(t, nil, "status", "--json", "--control", p.Control)
	var s engine.Status
	if err := json.Unmarshal([]byte(got.Stdout), &s); err != nil {
		t.Fatal(err)
	}
	records := uint64(0)
	for _, l := range s.Peers[0].Lanes {
		if n := l.TLS.Carried["server not named"]; l.TLS.Records != 0 || n > 0 && n < 20 {
			t.Errorf("a lane's TLS counters are %+v, want no record decrypted, and 0 or at least 20 whose server is not named", l.TLS)
		}
		for _, e := range l.Events {
			if e.Encrypted != (e.Protocol == "tls") {
				t.Errorf("a topic is %+v, want it marked as encrypted exactly if its protocol is tls", e)
			}
			if e.Message == "application_data" {
				records += e.Messages
			}
		}
	}
	if records < 20 {
		t.Errorf("%d records counted in\n%s", records, got.Stdout)
	}
}

// TestOpenedInStatus has gateways carry a connection that they open, and looks for it in
// what they tell, and for its secrets.
func TestOpenedInStatus(t *testing.T) {
	var secrets logtest.Buffer
	path := clitest.TempFile(t, "keys", nil)
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	p := clitest.NewPair(t, secureEcho(t, io.MultiWriter(&secrets, f)))
	const server = "\n[[tls]]\nserver = [\"10.2.0.10:1883\"]\n"
	p.Clients = clitest.Edited(t, p.Clients, "\n[[forward]]", server+"[[forward]]")
	metrics := porttest.Free(t)
	p.Broker = clitest.Edited(t, p.Broker, "\n[terminate]", server+fmt.Sprintf("keylog = %q\n[terminate]", path), "\n[[peer]]", fmt.Sprintf("\nmetrics = %q\n[[peer]]", metrics))
	startPair(t, p)
	c := tls.Client(dial(t, p.Local), &tls.Config{InsecureSkipVerify: true})
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	said := []byte("\x30\x0b\x00\x05alarm1234") // a PUBLISH
	for range 20 {
		if _, err := c.Write(said); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, len(said))); err != nil {
			t.Fatal(err)
		}
	}
	var told string
	for _, control := range []string{p.Control, strings.TrimSuffix(p.Control, "c.sock") + "b.sock"} {
		got := sheaf(t, nil, "status", "-v", "--control", control)
		json := sheaf(t, nil, "status", "--json", "--control", control)
		told += got.Stdout + json.Stdout
		for _, want := range []string{
			`(?m)^  TLS decryption for 1 server`, `(?m)^  TLS +connections decrypted +records +bytes( +not decrypted: short handshake)?$`,
			`(?m)^  messages +1 +2\d `, `(?m)^  mqtt +PUBLISH +2\d `,
		} {
			if !regexp.MustCompile(want).MatchString(got.Stdout) {
				t.Errorf("%s is not in\n%s", want, got.Stdout)
			}
		}
		if strings.Contains(got.Stdout, "is encrypted") {
			t.Errorf("encrypted, where all was opened:\n%s", got.Stdout)
		}
	}
	scraped := scrape(t, metrics)
	told += scraped
	for _, want := range []string{
		`(?m)^sheaf_tls_records_total{lane="messages",outcome="opened",peer="clients"} 2\d$`,
		`(?m)^sheaf_tls_records_total{lane="bulk",outcome="server not named",peer="clients"} 0$`,
		`(?m)^sheaf_tls_connections_total{lane="messages",outcome="opened",peer="clients"} 1$`,
		`(?m)^sheaf_tls_opened_bytes_total{lane="messages",peer="clients"} [1-9]\d\d`,
		`(?m)^sheaf_tls_secrets_total{outcome="met"} 1$`,
		`(?m)^sheaf_tls_key_log_up{path=".*keys"} 1$`,
	} {
		if !regexp.MustCompile(want).MatchString(scraped) {
			t.Errorf("%s is not in\n%s", want, scraped)
		}
	}
	if want := "session keys for 1 connection, 1 seen in the tunnel\n  key log " + path + ": "; !strings.Contains(told, want) {
		t.Errorf("%q is not in\n%s", want, told)
	}
	for line := range strings.Lines(secrets.String()) {
		if f := strings.Fields(line); strings.Contains(told, f[1]) || strings.Contains(told, f[2]) {
			t.Error("a secret was told")
		}
	}
}

// scrape returns the metrics of a gateway.
func scrape(t *testing.T, address string) string {
	t.Helper()
	resp, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// secureEcho starts a server that says over TLS what it hears, and writes the secrets of
// its connections to keyLog, which may be nil.
func secureEcho(t *testing.T, keyLog io.Writer) string {
	t.Helper()
	cert := certtest.NewCA(t, "test CA").Issue(t, certtest.Leaf{Hosts: []string{"127.0.0.1"}})
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{cert}, KeyLogWriter: keyLog,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()
	return l.Addr().String()
}
