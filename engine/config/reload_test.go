package config

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"sheaf/tunnel"
)

func TestKeyAsCredential(t *testing.T) {
	etc, dir := t.TempDir(), t.TempDir()
	original, copied := filepath.Join(etc, "key"), filepath.Join(dir, "key")
	newKey(t, original)
	newKey(t, copied)
	load := func(key string) *Config {
		c := &Config{Key: key}
		c.useCredential(etc)
		return c
	}
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	for key, want := range map[string]string{original: copied, original + "2": original + "2", "/elsewhere/key": "/elsewhere/key"} {
		if got := load(key).Key; got != want {
			t.Errorf("%s is read from %s, want %s", key, got, want)
		}
	}

	for _, c := range []struct {
		path string
		mode os.FileMode
		want error
	}{{copied, 0o440, nil}, {copied, 0o460, tunnel.ErrPermissions}, {copied, 0o444, tunnel.ErrPermissions}, {original, 0o440, tunnel.ErrPermissions}} {
		if err := os.Chmod(c.path, c.mode); err != nil {
			t.Fatal(err)
		}
		if _, err := tunnel.LoadKey(c.path); !errors.Is(err, c.want) {
			t.Errorf("%s of mode %04o: %v, want %v", c.path, c.mode, err, c.want)
		}
	}

	newKey(t, original+".next")
	first := load(original)
	if err := CheckCredential(first, load(original)); err != nil {
		t.Errorf("the same key: %v", err)
	}
	if err := os.Rename(original+".next", original); err != nil {
		t.Fatal(err)
	}
	if CheckCredential(first, load(original)) == nil {
		t.Error("another key goes unnoticed")
	}
}

func TestSplitNeedsARestartOnlyForWhatIsOpen(t *testing.T) {
	const siteTLS = "[[tls]]\nserver = ['10.2.0.9:8883']\ncertificate = 'c'\nprivate_key = 'k'\nto = '10.2.0.9:1883'\n"
	for _, test := range []struct {
		both, before, after string
		restart             bool
	}{
		{"", "", "[split]\nwindow = '9s'", false},
		{"", "[split]\nredirect = 4748", "[split]\nredirect = 4748\nwindow = '9s'", false},
		{"", "[split]\nredirect = 4748", "", true},
		{siteTLS, "[split]", "[split]\nwindow = '9s'", false},
		{siteTLS, "[split]", "", true},
	} {
		var configs [2]Config
		for i, text := range []string{test.before, test.after} {
			if _, err := decode([]byte("[[peer]]\nallowed = '10.2.0.0/24'\n"+test.both+text), &configs[i]); err != nil {
				t.Fatal(err)
			}
		}
		if keys := NeedRestart(&configs[0], &configs[1]); (keys != nil) != test.restart {
			t.Errorf("%+v: a restart is needed for %q", test, keys)
		}
	}
}
