package replay

import (
	"cmp"

	"sheaf/engine/bill"
)

// A Bill is what a capture would cost under a tariff.
type Bill struct {
	Tariff bill.Tariff `json:"tariff"`
	Link   bill.Cost   `json:"link"`
	Plain  bill.Cost   `json:"plain"`
	// Month and MonthPlain project the capture to 30 days. They are zero if it is shorter than a
	// second.
	Month      bill.Cost `json:"month,omitzero"`
	MonthPlain bill.Cost `json:"month_plain,omitzero"`
	// SoFar is what a live gateway has counted in this month. The caller sets it if it knows of one.
	SoFar *bill.Cost `json:"month_so_far,omitempty"`
}

// Price sets the report's Bill.
func (p *Report) Price(t bill.Tariff) {
	p.Bill = &Bill{Tariff: t, Link: t.Of(p.BytesWire), Plain: t.Of(p.BytesIn)}
	link, _ := p.Monthly(float64(p.BytesWire))
	plain, _ := p.Monthly(float64(p.BytesIn))
	p.Bill.Month = t.Of(link)
	p.Bill.MonthPlain = t.Of(plain)
}

// Monthly projects a number of bytes from the duration of the capture to 30 days, or from its Period if it
// has one. It reports false if the capture is shorter than a second.
func (p *Report) Monthly(bytes float64) (uint64, bool) {
	if p.Seconds < 1 {
		return 0, false
	}
	return uint64(bytes * 30 * 86400 / cmp.Or(p.Period.Seconds(), p.Seconds)), true
}
