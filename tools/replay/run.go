package replay

import (
	"errors"
	"io"
	"time"

	"sheaf/pcap"
	"sheaf/tools/replay/parallel"
)

// progressEvery is the number of records between two calls of Config.Progress.
const progressEvery = 16

// A Source is a capture, such as a *pcap.Reader or a *pcap.Live. If it has the method Span of
// pcap.Live, that gives its duration, including the silence at both ends. Otherwise it lasts from its
// first packet to its last.
type Source interface {
	Next() (pcap.Packet, error)
}

// A batchingSource lets the models of split mode run in parallel. They then call the Config's parsers, Secrets and
// Observer on other goroutines, so only sheaf's own command can implement this interface. The source must flush the
// batch before it adds session keys.
type batchingSource interface {
	Batch() *parallel.Batch
}

// Run replays a capture to its end, and returns how many records it has read and how many of those held
// no packet to replay. If the capture is damaged, Run replays the part before the damage and returns
// the *pcap.FileError. A *FaultError means that the lane has failed.
func (r *Replay) Run(in Source) (records, skipped uint64, err error) {
	if source, ok := in.(batchingSource); ok && r.split != nil {
		r.split.beginBatch(source.Batch())
	}

	var clock pcap.Clock
	live, _ := in.(interface{ Span() (from, to time.Time) })
	if live != nil {
		r.first, _ = live.Span()
		clock.At(r.first)
	}
	for {
		p, err := in.Next()
		if err != nil && live != nil {
			_, to := live.Span()
			r.end = clock.At(to)
		}
		if errors.Is(err, io.EOF) && !errors.As(err, new(*pcap.FileError)) {
			return records, skipped, r.Finish()
		}
		if err != nil {
			return records, skipped, errors.Join(r.Finish(), err)
		}
		records++
		if r.cfg.Progress != nil && records%progressEvery == 0 {
			r.cfg.Progress()
		}
		at, why := r.admit(&clock, &p)
		if why != "" {
			skipped++
			r.skips[why]++
			r.number++
			continue
		}
		if r.first.IsZero() {
			r.first = p.Time
		}
		if err := r.Add(at, r.fillLength(p.Data)); err != nil {
			return records, skipped, err
		}
	}
}

// maxReasons bounds the reasons for skipping records, because each link type can add one.
const maxReasons = 32

// admit returns the time at which a record is replayed, or the reason for skipping it.
func (r *Replay) admit(clock *pcap.Clock, p *pcap.Packet) (at time.Duration, why string) {
	if p.Skip == pcap.SkipNone {
		at = clock.At(p.Time)
		if r.copies.seen(at, p) {
			why = copied
		}
		return at, why
	}
	if p.Skip == pcap.SkipUnsupportedLink && p.Note != "" {
		why = "unsupported " + p.Note
		if _, known := r.skips[why]; known || len(r.skips) < maxReasons {
			return 0, why
		}
	}
	return 0, p.Skip.String()
}
