package logs

import (
	"fmt"
	"io"
	"log/slog"
)

// A Format selects the encoding of log lines. The zero value means Text.
type Format string

const (
	Text Format = "text" // Text writes key=value pairs.
	JSON Format = "json" // JSON writes one object per line.
)

// Handler returns a handler that writes records of the given level and above to
// w.
func (f Format) Handler(w io.Writer, level slog.Level) slog.Handler {
	if f == JSON {
		return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: stringifyAttr})
	}
	return slog.NewTextHandler(w, &slog.HandlerOptions{Level: level})
}

// stringifyAttr formats values such as addresses, fingerprints and durations
// with their String method. JSON would otherwise show their internal
// representation.
func stringifyAttr(_ []string, a slog.Attr) slog.Attr {
	if v, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		return slog.String(a.Key, fmt.Sprint(v))
	}
	return a
}
