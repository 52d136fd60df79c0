package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"github.com/pelletier/go-toml/v2"

	"sheaf/engine/config/tomlsize"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
)

// These are the size limits of the files that are read whole, in bytes.
const (
	MaxFileSize      = 64 << 20 // MaxFileSize leaves 670 bytes for each of 100,000 peers.
	MaxPortFileSize  = 64 << 10
	MaxTokenFileSize = 64 << 10
)

// ErrConfig is wrapped by every error that reports an invalid configuration.
var ErrConfig = errors.New("configuration")

// Load reads and validates a configuration file. Relative paths in it are resolved against its
// directory. A file that other users can write to is refused.
func Load(path string) (*Config, error) {
	b, err := readTrusted(path, MaxFileSize)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, boundedfile.ReadError{Err: err})
	}
	c, doc, err := parse(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if _, port, ok := splitHostPort(c.Listen); ok && port == 0 {
		doc.warnf(`listen = %q picks a random port that peers cannot know: choose one from 1 to 65535, such as ":4747"`,
			c.Listen)
		c.warnings = doc.warnings
	}
	c.resolvePaths(path)
	return c, nil
}

// ReadControlPath returns the control socket that a configuration file selects. It validates no
// other key, so that a mistake in one of them does not hide a running gateway.
func ReadControlPath(path string) (string, error) {
	b, err := readTrusted(path, MaxFileSize)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrConfig, err)
	}
	var only struct {
		Control string
		Key     any
	}
	if text := usertext.Decode(b); tomlsize.Check(text) != nil || toml.Unmarshal(text, &only) != nil {
		_, err := decode(b, new(Config)) // This explains the mistake better.
		return "", fmt.Errorf("%s: %w: %w", path, ErrConfig, err)
	}
	if usertext.Keyword(only.Control) == off {
		return "", fmt.Errorf(`%s has control = "off", so commands cannot reach this gateway`, path)
	}
	c := Config{Control: only.Control}
	c.Key, _ = only.Key.(string)
	c.resolvePaths(path)
	return ControlPath(&c), nil
}

// Parse parses and validates a configuration. Its error wraps [ErrConfig] and names the line, the
// key and the expected value.
func Parse(b []byte) (*Config, error) {
	c, _, err := parse(b)
	return c, err
}

func parse(b []byte) (*Config, *document, error) {
	var c Config
	doc, err := decode(b, &c)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	c.migrate(doc)
	if err := cmp.Or(c.check(), c.checkSource()); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrConfig, doc.locate(err))
	}
	c.warnings = doc.warnings
	return &c, doc, nil
}

// readTrusted reads a file unless other users can write to it, because they could add themselves
// as a peer. The user's own group (under sudo, the caller's) counts as the user, since many systems
// combine a group for each user with umask 002.
func readTrusted(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	mode := info.Mode().Perm()
	_, gid, hasOwner := system.Owner(info)
	ownGroup := gid == os.Getegid() || (os.Geteuid() == 0 && strconv.Itoa(gid) == os.Getenv("SUDO_GID"))
	switch {
	case !hasOwner, mode&0o002 == 0 && (mode&0o020 == 0 || ownGroup):
		return boundedfile.ReadOpen(f, limit)
	case info.Mode()&fs.ModeDevice != 0: // It would be harmful to suggest chmod for /dev/null.
		return nil, fmt.Errorf("%s is a device: expected a configuration file", path)
	}
	return nil, fmt.Errorf("others may write to %s, mode %04o; run: chmod go-w %s",
		path, mode, usertext.ShellQuote(path))
}
