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

// A disk keeps lines, unless it is full; each waits for turns, if there is such a channel.
type disk struct {
	turns chan struct{}
	mu    sync.Mutex
	full  bool
	text  strings.Builder
}

func (d *disk) Write(p []byte) (int, error) {
	if d.turns != nil {
		<-d.turns
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.full {
		return 0, syscall.ENOSPC
	}
	return d.text.Write(p)
}

// want holds how many lines have a text, and how many these say were left out.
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

func TestBurstAndPastIt(t *testing.T) {
	for _, tt := range []struct{ sent, later, leftOut int }{{Burst, Burst, 0}, {Burst + 1, Burst + 1, 0}, {Burst + 2, Burst + 1, 1}} {
		synctest.Test(t, func(t *testing.T) {
			d, _, log := limited()
			for i := range tt.sent {
				log.Info("epoch ended", "n", i+1)
			}
			d.want(t, "epoch", Burst, 0)
			time.Sleep(Interval)
			d.want(t, "epoch", tt.later, tt.leftOut)
			d.want(t, fmt.Sprint("n=", tt.sent), 1, tt.leftOut) // the last word is never lost
		})
	}
}

// A flood is bounded and counted to the line, and hides nothing else.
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

// Nobody waits for a reader that has stopped, also not for long at the end.
func TestStoppedReader(t *testing.T) {
	for _, past := range []int{0, 1, 500} {
		synctest.Test(t, func(t *testing.T) {
			d := &disk{turns: make(chan struct{})}
			w := NewWriter(d, Text)
			fmt.Fprintln(w, "a line")
			synctest.Wait()
			for range maxWaiting + past {
				fmt.Fprintln(w, "a line")
			}
			w.Close()
			close(d.turns)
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
