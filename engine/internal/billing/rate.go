package billing

import "time"

const (
	oneDay = 24 * time.Hour
	// rateDays is the span of a forecast's basis. A whole week weighs working days and weekends alike.
	rateDays = 7
)

// A rate measures a peer's recent link bytes. Its days are spans of the gateway's running time
// since the peer's first byte, so neither the wall clock nor the turn of a month affects it.
type rate struct {
	// Days holds the bytes of the running day, and then those of the days before.
	Days [rateDays + 1]uint64 `json:"days"`
	Age  time.Duration        `json:"age_ns"`
}

// advance lets time pass. A peer without traffic in all of the days starts again as a new one, so
// that a router's weeks in storage do not lower its forecast.
func (r *rate) advance(elapsed time.Duration) {
	if r.Days == [len(r.Days)]uint64{} {
		r.Age = 0
		return
	}
	shift := min(int((r.Age+elapsed)/oneDay-r.Age/oneDay), len(r.Days))
	copy(r.Days[shift:], r.Days[:])
	clear(r.Days[:shift])
	r.Age += elapsed
}

// over returns the bytes to expect within a span, at the average of the last week. Less than a day
// counts as a whole one, because a handshake or a busy hour would otherwise be multiplied by the
// month. The estimate is then low, and early is true.
func (r *rate) over(span time.Duration) (bytes uint64, early bool) {
	// The running day replaces the same share of the oldest one.
	week := float64(r.Days[rateDays]) * (1 - float64(r.Age%oneDay)/float64(oneDay))
	for _, n := range r.Days[:rateDays] {
		week += float64(n)
	}
	basis := min(max(r.Age, oneDay), rateDays*oneDay)
	return uint64(week*float64(span)/float64(basis) + 0.5), week > 0 && r.Age < oneDay
}
