package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// TestDown holds when down removes nothing; e2e holds what it removes.
func TestDown(t *testing.T) {
	p := clitest.NewPair(t, "127.0.0.1:1")
	dir := filepath.Dir(p.Clients)
	device := filepath.Join(dir, "device.toml")
	text := fmt.Sprintf("key = \"clients.key\"\ncontrol = %q\n[tun]\naddress = \"10.99.0.1/24\"\n[[peer]]\nname = \"broker\"\nfingerprint = %q\nendpoint = \"127.0.0.1:9\"\nallowed = [\"10.2.0.0/24\"]\n", p.Control, p.Prints[1])
	if err := os.WriteFile(device, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	started(t, p.Clients) // with the socket of the other
	for path, says := range map[string]string{
		p.Clients:                       "has no [tun] table",
		device:                          "a gateway is running at " + p.Control,
		filepath.Join(dir, "none.toml"): "no such file",
	} {
		if got := sheaf(t, nil, "down", "-c", path); got.Code != cli.ExitUnusable || got.Stdout != "" || !strings.Contains(got.Stderr, says) {
			t.Errorf("down with %s gives %+v, want ExitUnusable and only the error %q", path, got, says)
		}
	}

	if runtime.GOOS == "linux" { // Other systems do not name a socket's listener.
		clitest.WantWords(t, sheaf(t, nil, "down", "-c", device).Stderr, "stop it first: sudo kill ")
	}
}
