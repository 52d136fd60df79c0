package config

import (
	"errors"
	"os"
	"path/filepath"

	"sheaf/tunnel"
)

// useCredential has a key that lies in folder, beside the configuration, read from the
// service's credential of the same name, if there is one: the file itself is root's alone.
// So one configuration serves the unit, and root's commands as well.
func (c *Config) useCredential(folder string) {
	dir := tunnel.CredentialsDirectory()
	if dir == "" || filepath.Dir(c.Key) != folder {
		return
	}
	copied := filepath.Join(dir, filepath.Base(c.Key))
	if _, err := os.Stat(copied); err == nil {
		c.KeyOriginal, _ = os.Stat(c.Key) // none where it comes from elsewhere, as in a pod
		c.Key = copied
	}
}

var errStaleCredential = errors.New("the gateway keeps the key that it has: its file has changed, but systemd hands it over only at a start; run: systemctl restart sheaf")

// CheckCredential tells whether the key's file has changed since its credential was made.
func CheckCredential(start, now *Config) error {
	a, b := start.KeyOriginal, now.KeyOriginal
	if a == nil || b == nil || os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) {
		return nil
	}
	return errStaleCredential
}
