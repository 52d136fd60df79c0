package replay

import (
	"io"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"

	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/base/display"
)

// progressAfter is how long a file must take before there is a progress bar.
const progressAfter = 700 * time.Millisecond

// A stage is one pass over a file.
type stage string

const (
	reading       stage = "reading"
	replaying     stage = "replaying"
	forecasting   stage = "forecasting"
	tryingWindows stage = "trying windows for"
)

// A progress shows on a terminal how far each stage of a file has come. A nil progress shows nothing.
type progress struct {
	out   io.Writer
	name  string
	begun time.Time
	stage stage
	bar   *progressbar.ProgressBar
}

// newProgress returns nil if out is not a terminal.
func newProgress(out io.Writer, name string) *progress {
	if !display.NewScreen(out).IsTerminal() {
		return nil
	}
	return &progress{out: display.Raw(out), name: display.Shorten(display.Escape(name), 20), begun: time.Now()}
}

// at updates the bar. The total is -1 if it is unknown.
func (p *progress) at(s stage, done, total int64) {
	if slim || p == nil || (p.bar == nil && time.Since(p.begun) < progressAfter) {
		return
	}
	if s != p.stage {
		p.end()
		p.stage = s
		p.bar = progressbar.NewOptions64(total,
			progressbar.OptionSetWriter(p.out),
			progressbar.OptionSetDescription(string(s)+" "+p.name),
			progressbar.OptionSetPredictTime(true),
			progressbar.OptionSetWidth(20),
			progressbar.OptionSetSpinnerChangeInterval(0), // Otherwise a goroutine would keep drawing.
			progressbar.OptionThrottle(100*time.Millisecond))
	}
	if total > 0 {
		done = min(done, total-1) // A full bar stops, but a stage has work left when it has read its last byte.
	}
	p.bar.Set64(done) // A failure to draw does not affect the replay.
}

// divide returns a function for each of n equal parts of a stage, which may run at the same time.
func (p *progress) divide(s stage, n int) []forecast.Progress {
	var mu sync.Mutex
	var sum uint64
	parts := make([]forecast.Progress, n)
	for i := range parts {
		var counted uint64
		parts[i] = func(done, total uint64) {
			mu.Lock()
			defer mu.Unlock()
			sum += done - counted
			counted = done
			p.at(s, int64(sum), int64(n)*int64(total))
		}
	}
	return parts
}

// end erases the bar.
func (p *progress) end() {
	if !slim && p != nil && p.bar != nil {
		p.bar.Clear()
	}
}
