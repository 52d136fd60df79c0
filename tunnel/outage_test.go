package tunnel

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestOutageIsSaidOnce(t *testing.T) {
	var log strings.Builder
	p := &Peer{name: "b", t: &Tunnel{cfg: Config{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))}}}
	p.cfg.Store(&PeerConfig{Endpoint: "b:1"})
	fail := func(times int, why, want string) {
		t.Helper()
		log.Reset()
		for i := range times {
			p.failed(&PeerError{"b", "dial b:1", errors.New(strings.ReplaceAll(why, "PORT", fmt.Sprint(40000+i)))})
		}
		if _, got, _ := strings.Cut(strings.TrimSpace(log.String()), "endpoint=b:1 "); got != want {
			t.Errorf("%q: the log has %q, want %q", why, got, want)
		}
	}
	const silent, reset = "quic: no answer\ntls: no answer", "quic: no answer\ntls: read tcp [::1]:PORT->[::2]:1: reset"
	fail(100, silent, `err="quic: no answer; tls: no answer" attempts=1`)
	fail(causeLasts-1, reset, `err="tls: read tcp [::2]:1: reset" attempts=101`)
	fail(1, silent, "")
	fail(causeLasts, reset, "")
	fail(1, silent, `err="tls: no answer" attempts=125`)
	p.attempts = 0 // it was connected
	fail(1, silent, `err="quic: no answer; tls: no answer" attempts=1`)
	fail(1, "quic: x: no route\ny: no route", `err="quic: x: no route; quic: y: no route" attempts=2`)
	fail(1, "quic: y: no route\nx: no route", "")
}
