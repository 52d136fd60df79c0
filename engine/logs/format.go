package logs

import (
	"fmt"
	"io"
	"log/slog"
)

// A Format is how lines are written. The zero value is Text.
type Format string

const (
	Text Format = "text" // key=value
	JSON Format = "json" // an object on each line
)

// Handler returns what writes the lines from a level on to w.
func (f Format) Handler(w io.Writer, level slog.Level) slog.Handler {
	if f == JSON {
		return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText})
	}
	return slog.NewTextHandler(w, &slog.HandlerOptions{Level: level})
}

// asInText has an address, a fingerprint or a duration written as people know it, and not as
// the fields or the number that it is made of.
func asInText(_ []string, a slog.Attr) slog.Attr {
	if v, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		return slog.String(a.Key, fmt.Sprint(v))
	}
	return a
}
