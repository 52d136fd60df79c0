package admin

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
)

// pageToken returns the token that the status page requires: the one in http_token_file, or else a generated one.
// If the gateway cannot store a generated token, the result is "". The page then admits nobody, but the gateway and its
// health checks work.
func pageToken(cfg *config.Config, log *slog.Logger) (string, error) {
	if cfg.HTTP == "" || cfg.HTTPTokenFile != "" {
		return cfg.PageToken()
	}
	token, err := generatedPageToken(cfg)
	if err != nil {
		log.Warn("the status page admits nobody, because its token cannot be stored; set http_token_file", "err", err)
	}
	return token, nil
}

// generatedPageToken reads the gateway's own token. It writes a new one if the file is missing, damaged or exposed.
func generatedPageToken(cfg *config.Config) (string, error) {
	path := cfg.PageTokenPath()
	if path == "" {
		return "", errors.New("the gateway has no state directory")
	}
	stored := &config.Config{HTTP: cfg.HTTP, HTTPTokenFile: path}
	token, err := stored.PageToken()
	if err == nil {
		return token, nil
	}
	write := durable.ReplaceIn
	if errors.Is(err, fs.ErrNotExist) {
		write = durable.CreateIn // Replicas share the file, and all use the first one's token.
	}

	dir, err := durable.EnsureDir(filepath.Dir(path), 0o755)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	permit := func(f *os.File) error { return durable.InheritOwner(dir, f.Chown) }
	err = write(dir, filepath.Base(path), []byte(rand.Text()+"\n"), permit)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return stored.PageToken()
}
