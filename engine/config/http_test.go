package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPageAccess(t *testing.T) {
	for address, ok := range map[string]bool{":1": true, "localhost:1": true, "[::1]:1": true, "0.0.0.0:1": false, "[::]:1": false, "[]:1": false, "gateway:1": false, "1": false} {
		if _, err := Parse(fmt.Appendf(nil, "http = %q\n%s", address, good(t))); (err == nil) != ok {
			t.Errorf("%s without a token: %v", address, err)
		}
	}
	least := strings.Repeat("x", minTokenLength)
	for _, c := range []struct {
		text string
		mode os.FileMode
		ok   bool
	}{{least + "\n", 0o640, true}, {least[1:] + "\n", 0o600, false}, {"", 0o600, false}, {least + "\nx", 0o600, false}, {least, 0o604, false}} {
		cfg := Config{HTTP: "0.0.0.0:1", HTTPTokenFile: filepath.Join(t.TempDir(), "token")}
		if _, err := cfg.PageToken(); err == nil || cfg.checkHTTP() != nil {
			t.Errorf("without the file: %v, %v", err, cfg.checkHTTP())
		}
		os.WriteFile(cfg.HTTPTokenFile, []byte(c.text), 0o600)
		os.Chmod(cfg.HTTPTokenFile, c.mode)
		if token, err := cfg.PageToken(); (err == nil) != c.ok || (token == least) != c.ok {
			t.Errorf("%+v: PageToken = %q, %v, want the token only if the case is ok, and otherwise an error", c, token, err)
		}
	}
}

func TestTokenAdviceQuotesThePath(t *testing.T) {
	cfg := Config{HTTP: ":1", HTTPTokenFile: filepath.Join(t.TempDir(), "my token")}
	check := func(command string) {
		t.Helper()
		want := command + " '" + cfg.HTTPTokenFile + "'"
		if _, err := cfg.PageToken(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("PageToken returns %v, want the advice %s", err, want)
		}
	}
	check("base64 >")

	os.WriteFile(cfg.HTTPTokenFile, []byte(strings.Repeat("x", minTokenLength)), 0o600)
	os.Chmod(cfg.HTTPTokenFile, 0o644)
	check("chmod o-rw")
}
