package logs

import (
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// The rate limit applies to JSON too, and the warning about dropped lines uses
// that format.
func TestJSON(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &disk{full: true}
		w := NewWriter(d, JSON)
		l := NewLimiter(JSON.Handler(w, slog.LevelInfo))
		for range Burst + 5 {
			slog.New(l).Info("a", "from", &net.UDPAddr{Port: 7}, "after", time.Second, "err", io.EOF, "n", 1)
			synctest.Wait()
			d.full = false
		}
		l.Flush()
		w.Close()
		d.want(t, `"msg":"a","from":":7","after":"1s","err":"EOF","n":1}`, Burst-1, 0)
		d.want(t, `"n":1,"left_out":4}`, 1, 0)
		d.want(t, `for a while","left_out":1}`, 1, 0)
	})
}
