package replay

import "time"

// A Timeline has at most maxSteps steps. At that bound, neighbouring steps are joined in pairs.
const (
	maxSteps = 128
	minStep  = time.Second / 64
)

// A Timeline is the traffic of both directions in steps of equal length.
type Timeline struct {
	Start time.Time     `json:"start,omitzero"` // Start is zero if the capture has no times.
	Step  time.Duration `json:"step_ns"`
	Steps []Share       `json:"steps"`

	noted   time.Duration // noted is when carried was last updated.
	carried Carried
}

// at returns the step that contains a time. The result is valid until the next call.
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

// carry records the total that has crossed the link by now. The link counts keepalives at the end of a
// pause, so carry spreads them over that pause.
func (t *Timeline) carry(now time.Duration, all Carried) {
	kept := all.BytesKeepalives - t.carried.BytesKeepalives
	t.at(now).BytesWire += float64(all.BytesWire - t.carried.BytesWire - kept)
	pause := t.Steps[min(t.noted, now)/t.Step : now/t.Step+1]
	for i := range pause {
		pause[i].BytesWire += float64(kept) / float64(len(pause))
	}
	t.noted = now
	t.carried = all
}
