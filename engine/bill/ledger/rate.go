package ledger

import "time"

const (
	oneDay = 24 * time.Hour
	// rateDays is the span of a forecast's basis. A whole week weighs working days and weekends alike.
	rateDays = 7
	// minBasis is the age from which a rate is continued as it was measured.
	minBasis = 10 * time.Minute
)

// A rate measures a peer's recent link bytes. Its days are spans of the gateway's running time
// since the peer's first byte, so neither the wall clock nor the turn of a month affects it.
type rate struct {
	// Days holds the bytes of the running day, and then those of the days before.
	Days [rateDays + 1]uint64 `json:"days"`
	Age  time.Duration        `json:"age_ns"`
	// Setup is the part of the first day that was spent on connecting.
	Setup uint64 `json:"setup,omitempty"`
}

// add counts link bytes, of which some were spent on connecting.
func (r *rate) add(link, setup uint64) {
	r.Days[0] += link
	if r.Age < oneDay {
		r.Setup += setup
	}
}

// advance lets time pass. A peer without traffic in all of the days starts again as a new one, so
// that a router's weeks in storage do not lower its forecast.
func (r *rate) advance(elapsed time.Duration) {
	if r.Days == [len(r.Days)]uint64{} {
		*r = rate{}
		return
	}
	shift := min(int((r.Age+elapsed)/oneDay-r.Age/oneDay), len(r.Days))
	copy(r.Days[shift:], r.Days[:])
	clear(r.Days[:shift])
	r.Age += elapsed
}

// over returns the bytes to expect within a span, at the average of the last week. During the first
// day, early is true and the set-up bytes are left out, because one handshake would be multiplied by
// the month. The first few minutes say so little that they count as a whole day.
func (r *rate) over(span time.Duration) (bytes uint64, early bool) {
	// The running day replaces the same share of the oldest one.
	week := float64(r.Days[rateDays]) * (1 - float64(r.Age%oneDay)/float64(oneDay))
	for _, n := range r.Days[:rateDays] {
		week += float64(n)
	}
	early = week > 0 && r.Age < oneDay
	if early {
		week = max(week-float64(r.Setup), 0)
	}
	basis := min(r.Age, rateDays*oneDay)
	if basis < minBasis {
		basis = oneDay
	}
	return uint64(week*float64(span)/float64(basis) + 0.5), early
}
