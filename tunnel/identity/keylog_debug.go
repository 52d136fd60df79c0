//go:build debug

package identity

import (
	"io"
	"log/slog"
	"os"
	"sync"
)

// keyLog returns the file that SSLKEYLOGFILE names, or nil. Wireshark reads the transport's
// TLS secrets from it. The file is opened once and stays open.
var keyLog = sync.OnceValue(func() io.Writer {
	path := os.Getenv("SSLKEYLOGFILE")
	if path == "" {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		slog.Error("SSLKEYLOGFILE cannot be written", "err", err)
		return nil
	}
	slog.Warn("whoever reads SSLKEYLOGFILE can read the link", "path", path)
	return f
})
