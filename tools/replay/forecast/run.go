package forecast

import (
	"errors"
	"time"

	"sheaf/tools/replay"
)

// A run is a finished replay, or the traffic beside the tunnel. The usage of a site is the weighted sum of one or more.
type run struct {
	Usage
	weight float64
	// sample is nil unless a replay has kept one.
	sample *replay.Sample
}

// sum returns the usage of a site.
func sum(runs []run) Usage {
	of := func(field func(Usage) uint64) uint64 {
		total := 0.0
		for _, r := range runs {
			total += r.weight * float64(field(r.Usage))
		}
		return uint64(max(total, 0))
	}
	return Usage{
		Without: of(func(u Usage) uint64 { return u.Without }),
		With:    of(func(u Usage) uint64 { return u.With }),
		WithCertificate: replay.Range{
			Low:  of(func(u Usage) uint64 { return u.WithCertificate.Low }),
			High: of(func(u Usage) uint64 { return u.WithCertificate.High }),
		},
	}
}

// A basis is what the month of a single link was calculated from.
type basis struct {
	cfg    *Config
	runs   []run // runs has the longest first.
	period time.Duration
}

// Repeat returns the month with another setting of split mode. It works on a bounded sample of the traffic, and needs
// Sampled in Config.Replay. Several calls may run at the same time.
func (f *Fleet) Repeat(t replay.Trial, progress Progress) (*Fleet, error) {
	b := f.basis
	if b == nil || b.runs[0].sample == nil {
		return nil, errors.New("the forecast has kept no sample")
	}

	var use splitUse
	runs := make([]run, len(b.runs))
	for i, r := range b.runs {
		if r.sample != nil {
			p, err := r.sample.Try(t, progress)
			if err != nil {
				return nil, err
			}
			r.Usage = use.count(p)
			progress = nil // The other runs are short.
		}
		runs[i] = r
	}
	if t.TerminateTLS && runs[0].WithCertificate.High == 0 {
		return nil, errors.New("the sample has no TLS data")
	}

	repeated := newFleet([]Site{{Usage: b.cfg.toMonth(sum(runs), b.period)}})
	use.describe(repeated)
	return repeated, nil
}
