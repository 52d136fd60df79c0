package main

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/clitest"
)

// wantPage checks the HTTP status of the page's data. The status 0 means that nothing listens.
func wantPage(t *testing.T, address, token string, want int) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/status", nil)
	clitest.Must(t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	got := 0
	response, err := http.DefaultClient.Do(request)
	if err == nil {
		got = response.StatusCode
		response.Body.Close()
	}
	if got != want {
		t.Errorf("%s answers with %d (%v), want %d", address, got, err, want)
	}
}

func generatedTokenPath(config string) string {
	return strings.TrimSuffix(config, ".toml") + ".page-token"
}

// generatedToken returns the token that a gateway has written, and checks that no other user can read it.
func generatedToken(t *testing.T, config string) string {
	t.Helper()
	info, err := os.Stat(generatedTokenPath(config))
	clitest.Must(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("the token's file has the mode %v, want 0600", info.Mode())
	}
	return strings.TrimSpace(clitest.ReadText(t, generatedTokenPath(config)))
}

func TestExposedOrDamagedPageTokenIsReplaced(t *testing.T) {
	f, address := newTestFleet(t, consent, ""), porttest.Free(t)
	f.run(f.Broker, "set http="+address, 0)
	for _, spoil := range []func(string) error{
		func(path string) error { return os.Chmod(path, 0o644) },
		func(path string) error { return os.Truncate(path, 0) },
	} {
		old := generatedToken(t, f.Broker)
		clitest.Must(t, spoil(generatedTokenPath(f.Broker)))
		f.run(f.Broker, "reload", 0)
		wantPage(t, address, old, http.StatusUnauthorized)
		wantPage(t, address, generatedToken(t, f.Broker), http.StatusOK)
	}
}

func TestSetTurnsThePageOnAndOff(t *testing.T) {
	f := newTestFleet(t, consent, "")
	for _, config := range []string{f.Broker, f.Clients} {
		first, second := porttest.Free(t), porttest.Free(t)
		f.run(config, "set http="+first, 0, "http://"+first+"/", "cat "+generatedTokenPath(config), "The gateway has applied it")
		token := generatedToken(t, config)
		wantPage(t, first, token, http.StatusOK)
		wantPage(t, first, "", http.StatusUnauthorized)
		f.run(config, "set http="+second, 0)
		wantPage(t, first, "", 0)
		wantPage(t, second, token, http.StatusOK)
		f.run(config, "set http=off", 0, "The status page is off")
		wantPage(t, second, "", 0)
	}
}

func TestSetKeepsThePageAfterABadAddress(t *testing.T) {
	f, address := newTestFleet(t, consent, ""), porttest.Free(t)
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	clitest.Must(t, err)
	defer busy.Close()
	f.run(f.Broker, "set http="+address, 0)
	before := clitest.ReadText(t, f.Broker)
	for arguments, want := range map[string]string{
		"http=" + busy.Addr().String(): "the change is taken back",
		"http=0.0.0.0:9477":            "needs an access token",
		"http=65536":                   "expected on, off",
		"http=off --site clients":      "this gateway's own",
		"http=off budget=1GB":          "this gateway's own",
	} {
		f.run(f.Broker, "set "+arguments, 2, want)
		wantPage(t, address, generatedToken(t, f.Broker), http.StatusOK)
		if after := clitest.ReadText(t, f.Broker); after != before {
			t.Fatalf("%s has changed the file to:\n%s", arguments, after)
		}
	}
}

func TestSetPutsThePageOnLoopback(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	for value, port := range map[string]string{"On": "9477", "65535": "65535", ":81": "81", "http://127.0.0.1:82/": "82"} {
		expectOutput(t, 0, "http://127.0.0.1:"+port+"/", "set", "http="+value, "-c", p.Broker)
	}
}

func TestReloadChangesThePageToken(t *testing.T) {
	const first, second = "0123456789abcdef", "fedcba9876543210"
	f, address := newTestFleet(t, consent, ""), porttest.Free(t)
	f.run(f.Broker, "set http="+address, 0)
	prepender(t, f.Broker)("http_token_file = 'token'\n")
	for _, step := range []struct {
		written, valid, invalid string
		code                    int
	}{{first, first, "", 0}, {second, second, first, 0}, {"", second, "", 1}} {
		clitest.Must(t, os.WriteFile(filepath.Join(filepath.Dir(f.Broker), "token"), []byte(step.written), 0o600))
		f.run(f.Broker, "reload", step.code)
		wantPage(t, address, step.valid, http.StatusOK)
		wantPage(t, address, step.invalid, http.StatusUnauthorized)
	}
}

func TestSetNamesThePageToken(t *testing.T) {
	const token = "0123456789abcdef"
	f, address := newTestFleet(t, consent, ""), porttest.Free(t)
	t.Chdir(t.TempDir())
	clitest.Must(t, os.WriteFile("token.1.000", []byte(token), 0o600))
	clitest.Must(t, os.WriteFile("short", []byte(token[1:]), 0o600))
	f.run(f.Broker, "set http="+address+" http_token_file=token.1.000", 0, "token.1.000", "The gateway has applied it")
	wantPage(t, address, token, http.StatusOK)

	before := clitest.ReadText(t, f.Broker)
	for arguments, want := range map[string]string{
		"http_token_file=missing":                    "make one with",
		"http_token_file=short":                      "at least 16",
		"http_token_file=token.1.000 --site clients": "this gateway's own",
	} {
		f.run(f.Broker, "set "+arguments, 2, want)
		if after := clitest.ReadText(t, f.Broker); after != before {
			t.Fatalf("%s has changed the file to:\n%s", arguments, after)
		}
	}

	f.run(f.Broker, "set --unset http_token_file", 0, generatedTokenPath(f.Broker))
	wantPage(t, address, token, http.StatusUnauthorized)
	wantPage(t, address, generatedToken(t, f.Broker), http.StatusOK)
}
