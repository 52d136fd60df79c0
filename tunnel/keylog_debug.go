//go:build debug

package tunnel

import (
	"io"
	"log/slog"
	"os"
	"sync"
)

// keyLog returns where the secrets of carriers are written, for Wireshark: the file that
// SSLKEYLOGFILE names, or nil. It is opened once, and stays open.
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
