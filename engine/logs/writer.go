package logs

import (
	"bytes"
	"io"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	// maxWaiting limits the lines queued for a slow reader, to about 200 kB.
	maxWaiting = 1024
	// closeWait is how long Close waits for the queue to drain. A working reader
	// needs only milliseconds.
	closeWait = 500 * time.Millisecond
)

// A Writer passes lines to another writer without blocking. It drops a line if
// the queue is full or the write fails. When the output recovers, it logs the
// number of dropped lines.
type Writer struct {
	format        Format
	waiting       chan []byte
	lost          atomic.Int64
	closing, done chan struct{}
}

// NewWriter starts a Writer, which must be closed. The format applies to its
// own warning about dropped lines.
func NewWriter(to io.Writer, format Format) *Writer {
	w := &Writer{
		format:  format,
		waiting: make(chan []byte, maxWaiting),
		closing: make(chan struct{}),
		done:    make(chan struct{}),
	}
	go func() {
		defer close(w.done)
		for {
			select {
			case line := <-w.waiting:
				w.write(to, line)
			case <-w.closing:
				if len(w.waiting) == 0 {
					return
				}
			}
		}
	}()
	return w
}

// write writes a line. If the queue is then empty, it also reports any dropped
// lines.
func (w *Writer) write(to io.Writer, line []byte) {
	if _, err := to.Write(line); err != nil {
		w.lost.Add(1)
		return
	}
	if n := w.lost.Load(); n > 0 && len(w.waiting) == 0 {
		var b bytes.Buffer
		slog.New(w.format.Handler(&b, slog.LevelWarn)).Warn("the log took no lines for a while", LeftOut, n)
		if _, err := b.WriteTo(to); err == nil {
			w.lost.Add(-n)
		}
	}
}

// Write takes one line, borrowed for the call. It never fails.
func (w *Writer) Write(line []byte) (int, error) {
	select {
	case w.waiting <- bytes.Clone(line):
	default:
		w.lost.Add(1)
	}
	return len(line), nil
}

// Close waits up to half a second for the queued lines to be written. It must
// be called only once.
func (w *Writer) Close() {
	close(w.closing)
	select {
	case <-w.done:
	case <-time.After(closeWait):
	}
}
