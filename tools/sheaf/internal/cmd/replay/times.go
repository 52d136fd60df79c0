package replay

import (
	"bytes"
	"io"
	"math"
	"os"
	"time"

	"sheaf/pcap"
	"sheaf/tools/replay/msglog"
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
	pipe := &countingReader{r: file}
	kept := new(bytes.Buffer)
	return io.TeeReader(io.LimitReader(pipe, maxPreview), kept), io.MultiReader(kept, pipe), false
}

// canSurvey reports whether an input is read in advance. A player shows the frames of a pipe as they come, unless a
// log must be read for sorting anyway.
func (r *runner) canSurvey(in *input, isRegular bool) bool {
	isSorted := in.log != nil && r.opts.rate == 0
	return isRegular || isSorted || !r.framesOnly
}

// survey reads the times of the input, and calls progress after each. It returns an error if the input exceeds its
// limits. The replay reports any other error later.
func (in *input) survey(times *gapSurvey, gaps gapPolicy, progress func()) error {
	if in.log == nil {
		in.surveyCapture(times, progress)
	} else if err := in.surveyLog(times, progress); err != nil {
		return err
	}
	return in.limits.checkSurvey(times.Timeline(gaps).Finding())
}

func (in *input) surveyLog(times *gapSurvey, progress func()) error {
	for {
		m, err := in.log.Next()
		if err != nil {
			return nil
		}
		if err := in.limits.census.Add(m); err != nil {
			return err
		}
		messages, _ := in.log.Counts()
		times.Add(int(messages), m.Time)
		progress()
	}
}

func (in *input) surveyCapture(times *gapSurvey, progress func()) {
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
	if p := in.times.Finding().Pause; p != nil && !p.MayBePeriod {
		return p.Length()
	}
	return 0
}

// A log is sparse if it exceeds all of these. Its pings would then take nearly all of a long replay.
const (
	sparseLength          = 48 * time.Hour
	sparsePings           = 100_000
	sparsePingsPerMessage = 10
)

// isSparse reports whether the pings of a surveyed log are calculated instead of replayed. log is nil for a capture.
func (o *options) isSparse(log *msglog.Reader, times *gapSurvey) bool {
	if log == nil || o.split || o.clientKeepalive == 0 {
		return false
	}
	messages, clients := log.Counts()
	seconds := times.Timeline(o.gaps).Finding().Seconds
	pings := float64(clients) * seconds / o.clientKeepalive.Seconds()
	return seconds > sparseLength.Seconds() && pings > float64(max(sparsePings, sparsePingsPerMessage*messages))
}
