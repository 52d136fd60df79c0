//go:build linux

package bench

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"sheaf/tunnel"
)

// An outageLog is the log handler of a fleet's site. It records when the site loses its hub. Polling
// the status of thousands of sites would miss short outages.
type outageLog struct {
	mu           sync.Mutex
	up           bool
	losses       []time.Time
	lastFallback time.Time // lastFallback is when the site last connected over TLS.
}

func (*outageLog) Enabled(context.Context, slog.Level) bool { return true }
func (l *outageLog) WithAttrs([]slog.Attr) slog.Handler     { return l }
func (l *outageLog) WithGroup(string) slog.Handler          { return l }

func (l *outageLog) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch r.Message {
	case "peer connected", "peer is answering again":
		l.up = true
		for a := range r.Attrs {
			if a.Equal(slog.String("carrier", tunnel.TLS.String())) {
				l.lastFallback = r.Time
			}
		}
	case "peer disconnected", "peer is not answering; keeping the connection and probing":
		if l.up {
			l.losses = append(l.losses, r.Time)
		}
		l.up = false
	}
	return nil
}

func (l *outageLog) isUp() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.up
}

// after returns how often the site has lost its hub after the given time, and whether it has fallen back to TLS.
func (l *outageLog) after(since time.Time) (losses int, fellBack bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range l.losses {
		if at.After(since) {
			losses++
		}
	}
	return losses, l.lastFallback.After(since)
}
