package compat

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/porttest"
)

var (
	// The examples show optional keys behind a # without a space.
	optionalKey = regexp.MustCompile(`(?m)^#(\S)`)
	fileKey     = regexp.MustCompile(`(?m)^(key|certificate|private_key|ca|client_ca|crl|http_token_file|month_file) = .*`)
	systemDir   = regexp.MustCompile(`/(run|etc|tmp|var)/([\w.-]+/)*`)
	// The check binds these ports, and another program or test may have the usual ones.
	boundPort = regexp.MustCompile(`(?m)^(listen|from|metrics|http) = ".*:[1-9]\d*"`)
)

// writeCredentials creates the files that a configuration can refer to, each named after its key.
func writeCredentials(t *testing.T, dir string) {
	ca := certtest.NewCA(t, "ca")
	certificate, key := certtest.Write(t, dir, "server", ca.Issue(t, certtest.Leaf{}))
	writeFile(t, dir, "certificate", readFile(t, certificate))
	writeFile(t, dir, "private_key", readFile(t, key))
	writeFile(t, dir, "client_ca", string(certtest.PEM("CERTIFICATE", ca.Certificate.Raw)))
	writeFile(t, dir, "ca", string(certtest.PEM("CERTIFICATE", ca.Certificate.Raw)))
	writeFile(t, dir, "devices/pump.crt", readFile(t, certificate))
	writeFile(t, dir, "devices/pump.key", readFile(t, key))
	writeFile(t, dir, "crl", string(ca.Revoke(t, time.Now().Add(time.Hour))))
	writeFile(t, dir, "http_token_file", strings.Repeat("t", 32))
}

// checkConfig requires next to accept every file that old accepts. A missing permission must not fail the check,
// so root repeats it as an ordinary user.
func checkConfig(t *testing.T, old, next *build) []string {
	breaks := compareConfigs(t, old, next)
	if os.Geteuid() == 0 {
		breaks = append(breaks, compareConfigs(t, old.withoutRoot(t), next.withoutRoot(t))...)
	}
	return breaks
}

func compareConfigs(t *testing.T, old, next *build) (breaks []string) {
	dir := t.TempDir()
	writeCredentials(t, dir)
	config := writeFile(t, dir, "sheaf.toml", "")
	old.own(t, dir)
	old.keygen(t, filepath.Join(dir, "key"))
	// compare returns the error of the old release.
	compare := func(name, text string) error {
		text = systemDir.ReplaceAllString(fileKey.ReplaceAllString(text, `$1 = "$1"`), "")
		text = boundPort.ReplaceAllStringFunc(text, func(line string) string { return withFreePort(t, line) })
		must(t, os.WriteFile(config, []byte(text), 0o600))
		args := []string{"up", "--check", "--config", config}
		if _, err := old.sheaf(args...); err != nil {
			return err
		}
		if _, err := next.sheaf(args...); err != nil {
			breaks = append(breaks, name+detail+err.Error())
		}
		return nil
	}
	examples, _ := filepath.Glob(filepath.Join(old.source, "examples", "*.toml"))
	if len(examples) == 0 {
		t.Fatal("the release has no examples")
	}
	for _, path := range append(examples, "testdata/older.toml") {
		name, text := filepath.Base(path), readFile(t, path)
		must(t, compare(name, text))
		must(t, compare(name+" with optional keys", optionalKey.ReplaceAllString(text, "$1")))
	}
	base := readFile(t, "testdata/older.toml")
	for _, v := range variants {
		must(t, compare(v.to, strings.Replace(base, v.from, v.to, 1)))
	}
	return breaks
}

// withFreePort replaces the port at the end of a quoted address.
func withFreePort(t *testing.T, line string) string {
	_, port, _ := net.SplitHostPort(porttest.Free(t))
	return line[:strings.LastIndex(line, ":")+1] + port + `"`
}

// variants are edits of testdata/older.toml with unusual spellings that the last release accepts.
var variants = []struct{ from, to string }{
	{"[[peer]]", "[peer]"},
	{"[[forward]]", "[Forward]"},
	{"endpoint", "Endpoint"},
	{`from = "tcp:`, `from = "`},
	{`"hub"`, `"a name\u001b[1m"`},
	{`"10.1.0.1:1883"`, `"10.5.0.1:1883"`},
	{"compress = 3", `stall = "0"`},
	{"compress = 3", `listen = ":0"`},
	{"compress = 3", `queue.bytes = -1`},
	{"compress = 3", `similarity = ["none", "event"]`},
	{"compress = 3", `queue = { bytes = 5000, Bytes = 6000 }`},
	{"compress = 3", `window = {}`},
	{"compress = 3", `metrics = "127.0.0.1:"`},
	{":1884", ":"},
	{"compress = 3", `budget = "1.024 GB/month"`},
	{"compress = 3", `price = "1.500 EUR/1.000 MB"`},
	{"compress = 3", `budget = "1.024 GB"`},
	{"compress = 3", `window = "1.500 ms"`},
	{"compress = 3", `memory.peer = "128.000 MiB"`},
	{"compress = 3", `rate.bytes = "1.250 MB/s"`},
	{"compress = 3", `billing_day = "15th"`},
}
