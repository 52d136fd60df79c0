package replaycmd

import (
	"io"
	"time"

	"github.com/schollz/progressbar/v3"

	"sheaf/tools/sheaf/internal/display"
)

// progressAfter is how long a file must take before there is a progress bar.
const progressAfter = 700 * time.Millisecond

// A progress shows on a terminal how much of a file has been read. A nil progress shows nothing.
type progress struct {
	out   io.Writer
	name  string
	size  int64 // size is -1 if it is unknown.
	begun time.Time
	bar   *progressbar.ProgressBar
}

// newProgress returns nil if out is not a terminal.
func newProgress(out io.Writer, name string, size int64) *progress {
	if !display.NewScreen(out).IsTerminal() {
		return nil
	}
	return &progress{out: display.Raw(out), name: display.Shorten(display.Escape(name), 30), size: size, begun: time.Now()}
}

// at updates the bar with the number of bytes read.
func (p *progress) at(offset int64) {
	if slim {
		return
	}
	switch {
	case p == nil || p.bar == nil && time.Since(p.begun) < progressAfter:
		return
	case p.bar == nil:
		p.bar = progressbar.NewOptions64(p.size,
			progressbar.OptionSetWriter(p.out),
			progressbar.OptionSetDescription(p.name),
			progressbar.OptionSetPredictTime(true),
			progressbar.OptionSetWidth(20),
			progressbar.OptionThrottle(100*time.Millisecond),
			progressbar.OptionClearOnFinish())
	}
	p.bar.Set64(offset) // A failure to draw does not affect the replay.
}

// end erases the bar.
func (p *progress) end() {
	if slim {
		return
	}
	if p != nil && p.bar != nil {
		p.bar.Clear()
	}
}

// siteProgress returns a function that shows how many sites have been replayed.
func siteProgress(out io.Writer) func(done, sites int) {
	var bar *progress
	return func(done, sites int) {
		if done == 1 {
			bar = newProgress(out, "sites", int64(sites))
		}
		bar.at(int64(done))
		if done == sites {
			bar.end()
		}
	}
}
