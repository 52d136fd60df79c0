package logs

import (
	"bytes"
	"io"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	// maxWaiting is how many lines wait for a reader that is slow, some 200 kB.
	maxWaiting = 1024
	// closeWait is how long they are waited for at the end. A reader that reads has them in
	// some milliseconds.
	closeWait = 500 * time.Millisecond
)

// A Writer writes lines to another writer, and never waits for it. Lines for which there
// is no room, and those that the other one fails to write, are lost; when it takes lines
// again, one says how many.
type Writer struct {
	format        Format
	waiting       chan []byte
	lost          atomic.Int64
	closing, done chan struct{}
}

// NewWriter returns a Writer of lines in a format, with a goroutine that Close ends.
func NewWriter(to io.Writer, format Format) *Writer {
	w := &Writer{format: format, waiting: make(chan []byte, maxWaiting), closing: make(chan struct{}), done: make(chan struct{})}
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

// write writes a line, and behind the last that waited how many were lost.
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

// Close waits for the lines so far to be written, for half a second at most. It is called
// once.
func (w *Writer) Close() {
	close(w.closing)
	select {
	case <-w.done:
	case <-time.After(closeWait):
	}
}
