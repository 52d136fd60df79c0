package admission

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tunnel/identity"
)

func TestRefusalLogIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		r := Refusals{Log: slog.New(slog.NewTextHandler(&out, nil))}
		note := func(port int, err error, times int) {
			for range times {
				r.Add(&net.UDPAddr{Port: port}, err)
				time.Sleep(25 * time.Millisecond)
			}
		}
		lines := func(want int) {
			t.Helper()
			if n := strings.Count(out.String(), "\n"); n != want {
				t.Errorf("%d lines, want %d\n%s", n, want, &out)
			}
			out.Reset()
		}
		note(1, identity.ErrUnknownPeer, 1000) // Lines are logged at 0 s and 10 s.
		if !strings.Contains(out.String(), "more_since_last=399") {
			t.Errorf("want a line with more_since_last=399 in the log:\n%s", out.String())
		}
		lines(2)
		note(2, identity.ErrUnknownPeer, 2000) // Lines are logged at 30 s and 70 s.
		lines(2)
		note(2, identity.ErrProtocol, 400) // The new cause is logged at 80 s.
		lines(1)
		if r.Count() != 3400 {
			t.Errorf("%d counted", r.Count())
		}
		for range 50 {
			note(2, identity.ErrProtocol, 1)
			time.Sleep(maxLogInterval)
		}
		if n := strings.Count(out.String(), "\n"); n < 48 {
			t.Errorf("%d lines in 50 h", n)
		}
	})
}
