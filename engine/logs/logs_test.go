package logs

import (
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A disk stores lines unless it is full. If unblock is set, each write waits
// for that channel.
type disk struct {
	unblock chan struct{}
	mu      sync.Mutex
	full    bool
	text    strings.Builder
}

func (d *disk) Write(p []byte) (int, error) {
	if d.unblock != nil {
		<-d.unblock
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return 0, syscall.ENOSPC
	}
	return d.text.Write(p)
}

// want checks how many lines contain text, and the sum of their left_out
// counts.
func (d *disk) want(t *testing.T, text string, lines, leftOut int) {
	t.Helper()
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	count := regexp.MustCompile(`left_out=(\d+)`)
	got, left := 0, 0
	for line := range strings.Lines(d.text.String()) {
		if strings.Contains(line, text) {
			got++
			if m := count.FindStringSubmatch(line); m != nil {
				n, _ := strconv.Atoi(m[1])
				left += n
			}
		}
	}
	if got != lines || left != leftOut {
		t.Errorf("%d lines with %q and %d left out, want %d and %d", got, text, left, lines, leftOut)
	}
}

func limited() (*disk, *Limiter, *slog.Logger) {
	d := &disk{}
	l := NewLimiter(slog.NewTextHandler(d, nil))
	return d, l, slog.New(l)
}

func TestBurstLimit(t *testing.T) {
	for _, tt := range []struct{ sent, later, leftOut int }{{Burst, Burst, 0}, {Burst + 1, Burst + 1, 0}, {Burst + 2, Burst + 1, 1}} {
		synctest.Test(t, func(t *testing.T) {
			d, _, log := limited()
			for i := range tt.sent {
				log.Info("epoch ended", "n", i+1)
			}
			d.want(t, "epoch", Burst, 0)
			time.Sleep(Interval)
			d.want(t, "epoch", tt.later, tt.leftOut)
			d.want(t, fmt.Sprint("n=", tt.sent), 1, tt.leftOut) // The newest line is never lost.
		})
	}
}

// A flood is limited, is counted exactly, and suppresses no other kind of line.
func TestFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, l, log := limited()
		const sent = 55_000
		for i := range sent {
			log.Info("refused", "peer", "hostile", "port", i)
			time.Sleep(time.Millisecond)
		}
		log.Info("refused", "peer", "honest")
		log.With("port", "guest").WithGroup("nic").Info("refused", "peer", "hostile")
		log.Warn("refused", "peer", "hostile")
		log.Info("connected", "peer", "hostile")
		for _, other := range []string{"honest", "guest", "WARN", "connected"} {
			d.want(t, other, 1, 0)
		}
		l.Flush()
		time.Sleep(time.Hour)
		const lines = Burst + 5 + 1
		d.want(t, "hostile port", lines, sent-lines)
	})
}

func TestKindsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, l, log := limited()
		for i := range maxKinds + 100 {
			log.Info(fmt.Sprint("kind ", i))
		}
		l.Flush()
		d.want(t, "kind", maxKinds+Burst+1, 100-Burst-1)
	})
}

// A stalled reader never blocks Write, and delays Close only briefly.
func TestStoppedReader(t *testing.T) {
	for _, past := range []int{0, 1, 500} {
		synctest.Test(t, func(t *testing.T) {
			d := &disk{unblock: make(chan struct{})}
			w := NewWriter(d, Text)
			fmt.Fprintln(w, "a line")
			synctest.Wait()
			for range maxWaiting + past {
				fmt.Fprintln(w, "a line")
			}
			w.Close()
			close(d.unblock)
			d.want(t, "a line", 1+maxWaiting, 0)
			d.want(t, "took no lines", min(past, 1), past)
		})
	}
}

func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &disk{full: true}
		w := NewWriter(d, Text)
		for i := range 5 {
			d.full = i < 3
			fmt.Fprintln(w, "a line")
			synctest.Wait()
		}
		w.Close()
		d.want(t, "a line", 2, 0)
		d.want(t, "took no lines", 1, 3)
	})
}
