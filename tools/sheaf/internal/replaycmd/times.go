package replaycmd

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"sheaf/pcap"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/timegap"
)

// maxPreview is how much of a pipe is kept in memory, so that its times can be surveyed before the replay.
const maxPreview = 16 << 20

// preview returns a reader of the start of a file, and a reader of the whole file for afterwards. Only for a
// regular file does the first one reach the end.
func preview(file io.Reader) (start, whole io.Reader, isRegular bool) {
	if f, ok := file.(*os.File); ok {
		info, err := f.Stat()
		offset, seekErr := f.Seek(0, io.SeekCurrent)
		if err == nil && seekErr == nil && info.Mode().IsRegular() {
			return io.NewSectionReader(f, offset, math.MaxInt64-offset), f, true
		}
	}
	pipe, kept := &countingReader{r: file}, new(bytes.Buffer)
	return io.TeeReader(io.LimitReader(pipe, maxPreview), kept), io.MultiReader(kept, pipe), false
}

// survey reads the times of the input, and calls progress after each. The replay reports any error later.
func (in *input) survey(times *timegap.Survey, progress func()) {
	for in.log != nil {
		m, err := in.log.Next()
		if err != nil {
			return
		}
		messages, _ := in.log.Counts()
		times.Add(int(messages), m.Time)
		progress()
	}
	for {
		p, err := in.Next()
		if err != nil {
			return
		}
		if p.Skip == pcap.SkipNone {
			times.Add(in.records, p.Time)
		}
		progress()
	}
}

// unusualPause returns the length of a dominant pause that does not recur within a month's traffic, or 0.
func (in *input) unusualPause() time.Duration {
	if p := in.times.Pause; p != nil && !p.MayBePeriod {
		return p.Length()
	}
	return 0
}

// timeNotes returns a sentence for each dominant gap that the replay has met.
func (in *input) timeNotes() (notes []string) {
	record := "packet"
	if in.log != nil {
		record = "message"
	}
	describe := func(g timegap.Gap) string {
		return fmt.Sprintf("%s after %s %s (%s UTC)", display.Duration(g.Length().Abs()), record, display.Number(uint64(g.After)), g.From.UTC().Format(time.DateTime))
	}
	for _, g := range in.times.Closed() {
		if g.Length() < 0 {
			notes = append(notes, "The clock goes back by "+describe(g)+". That gap is left out, and the order of the file is kept.")
		} else {
			notes = append(notes, "The gap of "+describe(g)+" is left out, as a wrong clock or a break in the recording.")
		}
	}
	if p := in.times.Pause; p != nil {
		notes = append(notes, "The pause of "+describe(p.Gap)+" is typical. If it is not, remove it or record again.")
	}
	return notes
}
