package cli

import (
	"context"
	"io"
	"log/slog"
	"math"

	"sheaf/engine"
	"sheaf/engine/logs"
)

// NewLogger returns a logger with the format of a configuration from [LoadConfig],
// and the variable that holds its level.
func NewLogger(w io.Writer, cfg *engine.Config) (*slog.Logger, *slog.LevelVar) {
	level := new(slog.LevelVar)
	_ = level.UnmarshalText([]byte(cfg.Log)) // Only a missing key fails, and leaves the default.
	return slog.New(levelHandler{logs.Format(cfg.LogFormat).Handler(w, math.MinInt), level}), level
}

// A levelHandler gives a handler a level that can change.
type levelHandler struct {
	slog.Handler
	level *slog.LevelVar
}

// Enabled implements [slog.Handler].
func (h levelHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level.Level() }

// WithAttrs implements [slog.Handler].
func (h levelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return levelHandler{h.Handler.WithAttrs(attrs), h.level}
}

// WithGroup implements [slog.Handler].
func (h levelHandler) WithGroup(name string) slog.Handler {
	return levelHandler{h.Handler.WithGroup(name), h.level}
}
