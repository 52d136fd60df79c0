package config

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"sheaf/engine/config/tomlsize"
	"sheaf/internal/base/boundedfile"
	"sheaf/tunnel"
)

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSizeLimits(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	for _, tt := range []struct {
		text  string
		limit int
		load  func(path string) error
	}{
		{good(t), MaxFileSize, func(path string) error { _, err := Load(path); return err }},
		{"at = 'stream:/s'\n", MaxPortFileSize, func(path string) error { _, err := LoadPort(path); return err }},
		{"", MaxTokenFileSize, func(path string) error { _, err := (&Config{HTTP: ":1", HTTPTokenFile: path}).PageToken(); return err }},
	} {
		path := writeFile(t, tt.text+strings.Repeat("#", tt.limit-len(tt.text)))
		if err := tt.load(path); err != nil {
			t.Errorf("at the limit: %v", err)
		}
		if err := os.Truncate(path, int64(tt.limit)+1); err != nil {
			t.Fatal(err)
		}
		if err := tt.load(path); !errors.As(err, new(*boundedfile.TooLargeError)) {
			t.Errorf("past the limit: %v", err)
		}
		if err := tt.load("/dev/zero"); err == nil || strings.Contains(err.Error(), "chmod") {
			t.Errorf("/dev/zero: %v", err)
		}
	}
}

func TestTableLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	for n, ok := range map[int]bool{maxTables: true, maxTables + 1: false} {
		if _, err := decode(bytes.Repeat([]byte("[[forward]]\n"), n), new(Config)); (err == nil) != ok {
			t.Errorf("%d tables: %v", n, err)
		}
	}
}

func TestUnreadableTextIsRefusedBeforeParsing(t *testing.T) {
	for want, text := range map[string]string{
		"line 1: this key has more than 1000000 items":             "protocols = [" + strings.Repeat(`"a",`, tomlsize.MaxInValue) + `"a"]`,
		"line 1: this looks like UTF-16 without a byte-order mark": strings.Join(strings.Split(good(t), ""), "\x00") + "\x00",
	} {
		path := writeFile(t, text)
		_, loading := Load(path)
		_, locating := ReadControlPath(path)
		for _, err := range []error{loading, locating} {
			if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	}
}

func TestHundredThousandPeers(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	const peers = 100_000
	text := []byte(good(t))
	for i := 1; i < peers; i++ {
		f := tunnel.Fingerprint{byte(i >> 16), byte(i >> 8), byte(i)}
		text = fmt.Appendf(text, "[[peer]]\nname = 'site-%d'\nfingerprint = '%v'\nallowed = ['fd00:%x:%x::/64']\n", i, f, f[0], f[1:3])
	}
	if c, err := Load(writeFile(t, string(text))); err != nil || len(c.Peers) != peers {
		t.Fatal(err)
	}
}

func TestRandomListenPortWarns(t *testing.T) {
	c, err := Load(writeFile(t, strings.Replace(good(t), `":4747"`, `":0"`, 1)))
	if err != nil || len(c.Warnings()) != 1 || !strings.HasPrefix(c.Warnings()[0], "line 2: listen") {
		t.Errorf("Load = %v, %v, want one warning about listen on line 2", c, err)
	}
}

func TestPeerNameKeepsControlCharacters(t *testing.T) {
	c, err := Parse([]byte(strings.Replace(good(t), "plant-7", `\u001b[2J`, 1)))
	if err != nil || c.Peers[0].Name != "\x1b[2J" {
		t.Errorf("Parse = %v, %v, want the peer's name with its escape character", c, err)
	}
}

// Whatever a file contains, its error is one short, printable line with a line number.
func FuzzParse(f *testing.F) {
	const escape = `"\u001b[2J\n\u009b"`
	valid := good(f)
	for _, text := range []string{
		valid + guestTables,
		"peer.name = 'a'\n[forward]\nFrom = ':1'",
		"compress = " + escape + "\n" + valid,
		valid + "[[peer]]\nname = " + escape,
		"[terminate.map]\n" + escape + " = 1",
		"[terminate.map]\n" + strings.Repeat(escape+" = 'a'\n", 2),
		strings.Repeat("k", 10*maxMessage) + " = 1",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, err := Parse(b)
		if err == nil {
			return
		}
		text := err.Error()
		if !hasLine.MatchString(text) || len(text) > 5*maxMessage || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
			t.Errorf("the error is %q, want a short, printable one that names a line", text)
		}
	})
}
