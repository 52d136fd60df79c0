//go:build linux

package tls

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
)

// secretsOf returns the secrets in the key logs, and the keys and IVs that TLS 1.3 derives from them.
func secretsOf(t *testing.T, keylogs ...string) (all [][]byte) {
	t.Helper()
	for _, path := range keylogs {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) != 3 {
				continue
			}
			secret, err := hex.DecodeString(fields[2])
			if err != nil || len(secret) < sha256.Size {
				t.Fatalf("%s: a line of %q has no secret", path, fields[0])
			}
			all = append(all, secret)
			if strings.Contains(fields[0], "TRAFFIC_SECRET") {
				all = append(all, trafficKeys(t, secret)...)
			}
		}
	}
	if len(all) == 0 {
		t.Fatalf("no secrets in %v", keylogs)
	}
	return all
}

// trafficKeys returns the write_key of either length and the write_iv that follow from a
// traffic secret (RFC 8446 section 7.3).
func trafficKeys(t *testing.T, secret []byte) [][]byte {
	t.Helper()
	var h func() hash.Hash = sha256.New
	if len(secret) == sha512.Size384 {
		h = sha512.New384
	}
	expand := func(label string, n int) []byte {
		label = "tls13 " + label
		info := binary.BigEndian.AppendUint16(nil, uint16(n))
		info = append(append(info, byte(len(label))), label...)
		b, err := hkdf.Expand(h, secret, string(append(info, 0)), n) // the context is empty
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	return [][]byte{expand("key", 16), expand("key", 32), expand("iv", 12)}
}

// encodings lists the encodings in which a secret could leak.
var encodings = map[string]func(b []byte) string{
	"raw":             func(b []byte) string { return string(b) },
	"hex":             hex.EncodeToString,
	"HEX":             func(b []byte) string { return fmt.Sprintf("%X", b) },
	"spaced hex":      func(b []byte) string { return fmt.Sprintf("% x", b) },
	"base64":          whole(base64.StdEncoding),
	"base64 for URLs": whole(base64.URLEncoding),
	"numbers":         func(b []byte) string { return strings.Trim(fmt.Sprint(b), "[]") },
	"a JSON array":    func(b []byte) string { return strings.ReplaceAll(strings.Trim(fmt.Sprint(b), "[]"), " ", ",") },
	"quoted":          func(b []byte) string { return strings.Trim(fmt.Sprintf("%q", b), `"`) },
}

// whole returns a base64 encoder that omits an incomplete last group, which would depend on the following
// bytes.
func whole(e *base64.Encoding) func([]byte) string {
	return func(b []byte) string { return e.EncodeToString(b[:len(b)/3*3]) }
}

// A needle is one encoding of a secret to search for.
type needle struct {
	text, how string
	number    int // number identifies the secret without revealing it.
}

// prefixLength is the length of the prefix that indexes the needles. No needle is shorter.
const prefixLength = 8

// search reports which texts contain secrets, and in which encoding.
func search(texts map[string][]byte, secrets [][]byte) (found []string) {
	needles := map[[prefixLength]byte][]needle{}
	for how, show := range encodings {
		for i, secret := range secrets {
			n := needle{show(secret), how, i}
			at := [prefixLength]byte([]byte(n.text))
			needles[at] = append(needles[at], n)
		}
	}
	for where, text := range texts {
		for i := 0; i+prefixLength <= len(text); i++ {
			for _, n := range needles[[prefixLength]byte(text[i:])] {
				if bytes.HasPrefix(text[i:], []byte(n.text)) {
					found = append(found, fmt.Sprintf("%s: secret %d of %d as %s", where, n.number+1, len(secrets), n.how))
				}
			}
		}
	}
	slices.Sort(found)
	return found
}

// search finds a secret in every encoding, without false positives.
func TestSecretSearch(t *testing.T) {
	secret := make([]byte, sha256.Size)
	for i := range secret {
		secret[i] = byte(37 * i)
	}
	other := bytes.Clone(secret)
	other[len(other)-3]++
	for how, show := range encodings {
		texts := map[string][]byte{"a log": []byte("before" + show(secret) + "after"), "another": []byte("nothing")}
		if found := search(texts, [][]byte{other, secret}); len(found) != 1 || !strings.HasPrefix(found[0], "a log: secret 2 of 2 as ") {
			t.Errorf("%s: found %q", how, found)
		}
	}
}

// wantNoSecrets fails the test if a secret appears in the gateways' logs, reports or files, or in the WAN
// capture.
func wantNoSecrets(l *lab.Lab, secrets [][]byte, crossed []byte, gateways ...*lab.Gateway) {
	l.T.Helper()
	texts := map[string][]byte{"the WAN": crossed}
	for _, g := range gateways {
		add := func(what string, text []byte) {
			if len(text) == 0 {
				l.T.Errorf("%s of %s: nothing to search", what, g.Site.Router.Name)
			}
			texts[what+" of "+g.Site.Router.Name] = text
		}
		add("the log", []byte(g.Log.String()))
		for _, path := range []string{"/status", "/routes"} {
			add("the control socket's "+path, controlResponses(g, path))
		}
		for _, args := range [][]string{{"status", "--verbose"}, {"status", "--json"}} {
			out, err := g.Sheaf(append(args, "--control", g.Control)...)
			if err != nil {
				l.T.Errorf("sheaf %v: %v", args, err)
			}
			add(fmt.Sprintf("sheaf %v", args), []byte(out))
		}
		out, _ := g.Sheaf("doctor", "-c", g.Config) // Only the output matters, even if a check fails.
		add("sheaf doctor", []byte(out))
		var page []byte
		g.Site.Router.StartRole("fetch", "http://"+metricsAddress+"/metrics").Finish(&page)
		add("the metrics", page)
	}
	addFiles(l, texts)
	if found := search(texts, secrets); len(found) > 0 {
		l.T.Errorf("%d secrets shown:\n%s", len(found), strings.Join(found[:min(len(found), 20)], "\n"))
	}
}

// metricsAddress is where the gateways serve metrics. metricsLine configures it.
const (
	metricsAddress = "127.0.0.1:9464"
	metricsLine    = `metrics = "` + metricsAddress + `"`
)

// controlResponses returns what a gateway answers at its control socket.
func controlResponses(g *lab.Gateway, path string) []byte {
	g.T.Helper()
	c := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", g.Control)
	}}}
	defer c.CloseIdleConnections()
	b, err := get(&c, "http://gateway"+path)
	if err != nil {
		g.T.Errorf("%s: asking the control socket: %v", g.Name, err)
	}
	return b
}

// fetch implements the fetch role, which performs an HTTP GET.
func fetch(url string) ([]byte, error) {
	lab.SignalReady()
	return get(http.DefaultClient, url)
}

func get(c *http.Client, url string) ([]byte, error) {
	r, err := c.Get(url)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, r.Status)
	}
	return io.ReadAll(r.Body)
}

// addFiles adds every file in the lab's directory to texts, except packet captures.
func addFiles(l *lab.Lab, texts map[string][]byte) {
	l.T.Helper()
	err := filepath.WalkDir(l.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || strings.HasSuffix(path, ".pcap") {
			return err
		}
		texts[path], err = os.ReadFile(path)
		return err
	})
	if err != nil {
		l.T.Fatal(err)
	}
}
