package replay

import "time"

// A Timeline has at most maxSteps: where it would have more, each two become one.
const maxSteps, minStep = 128, time.Second / 64

// A Timeline is the traffic of both directions in steps of equal length.
type Timeline struct {
	Start time.Time     `json:"start,omitzero"` // zero where the capture does not say
	Step  time.Duration `json:"step_ns"`
	Steps []Share       `json:"steps"`

	noted   time.Duration // when carried was
	carried Carried
}

// at returns the step of a time, valid until the next call.
func (t *Timeline) at(now time.Duration) *Share {
	for ; now/t.Step >= maxSteps; t.Step *= 2 {
		halved := make([]Share, (len(t.Steps)+1)/2)
		for i, s := range t.Steps {
			halved[i/2].BytesIn += s.BytesIn
			halved[i/2].BytesWire += s.BytesWire
		}
		t.Steps = halved
	}
	for len(t.Steps) <= int(now/t.Step) {
		t.Steps = append(t.Steps, Share{})
	}
	return &t.Steps[now/t.Step]
}

// carry notes what has crossed the link in all by now. Keepalives, which the link counts at the
// end of a pause, are spread over it.
func (t *Timeline) carry(now time.Duration, all Carried) {
	kept := all.BytesKeepalives - t.carried.BytesKeepalives
	t.at(now).BytesWire += float64(all.BytesWire - t.carried.BytesWire - kept)
	pause := t.Steps[min(t.noted, now)/t.Step : now/t.Step+1]
	for i := range pause {
		pause[i].BytesWire += float64(kept) / float64(len(pause))
	}
	t.noted, t.carried = now, all
}
