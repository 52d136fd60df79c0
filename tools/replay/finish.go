package replay

import "time"

// Finish sends the packets that still wait.
func (r *Replay) Finish() error {
	err := r.advance(1<<62, true)
	r.settleTime(time.Now())

	r.period = r.length()
	if r.cfg.Period != nil {
		r.period = r.cfg.Period(r.length())
		r.now = max(r.now, r.period)
	}
	r.now = max(r.now, r.end)

	r.link.finish(r.now, r.period)
	for _, v := range r.rivals {
		v.link.finish(r.now, r.period)
	}
	if r.bridge != nil && err == nil {
		err = r.bridge.flush(never)
	}
	if r.split != nil && err == nil {
		err = r.split.finish()
	}
	if r.survey != nil && err == nil {
		err = r.survey.finish(r)
	}
	return err
}

// FinishAt is like [Replay.Finish] for a capture that continues without packets until the given time.
func (r *Replay) FinishAt(end time.Duration) error {
	r.end = end
	return r.Finish()
}

// length returns the duration of the capture so far.
func (r *Replay) length() time.Duration { return max(r.last, r.end) }
