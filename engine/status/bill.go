package status

import (
	"time"

	"sheaf/engine/bill"
)

// Bill is one peer's usage in one billing month. It survives restarts.
type Bill struct {
	// Month names the billing month: 2026-12 for a calendar month, and otherwise its first day, such
	// as 2026-12-15. It is empty while the gateway's clock has never been set.
	Month string `json:"month"`
	Usage
	// Rate is what Link would be in 30 days at the average on which Forecast rests. It is zero while Pending is
	// true, for a month that has ended, and for a peer that has been removed.
	Rate uint64 `json:"bytes_per_30_days,omitempty"`
	// Tariff is the peer's price and budget. Either may be missing.
	bill.Tariff
	// Cost and ForecastCost are Link and Forecast at the peer's price, or zero without one.
	Cost         float64 `json:"cost"`
	ForecastCost float64 `json:"forecast_cost"`
	// OverBudget is true if the peer has a budget and Forecast exceeds it.
	OverBudget bool `json:"over_budget"`
}

// IsZero reports whether there is no bill. It hides the method of Tariff, which would make package
// json omit every bill without a price or a budget.
func (b Bill) IsZero() bool { return b == Bill{} }

// Usage counts the bytes of a billing month in both directions.
type Usage struct {
	// Link counts the IP bytes on the link, including headers, handshakes and keepalives.
	Link uint64 `json:"bytes_link"`
	// Plain counts the original IP packets. Saved is Plain minus Link, and may be negative.
	Plain uint64 `json:"bytes_plain"`
	Saved int64  `json:"bytes_saved"`
	// Forecast is what Link is expected to be at the end of the month. It equals Link for a month
	// that has ended, and for a peer that has been removed.
	Forecast uint64 `json:"forecast_bytes"`
	// Early is true while Forecast rests on less than a day of traffic. It is then a rough estimate.
	// For a sum, this must hold for more than a tenth of the bytes.
	Early bool `json:"forecast_early,omitempty"`
	// Pending is true while Forecast is far too low to be shown. That is the case for a peer's first ten minutes,
	// and while the clock is wrong. For a sum, it must hold for more than a tenth of the peers with traffic.
	Pending bool `json:"forecast_pending,omitempty"`
}

// Bills sums the bills of all peers, including those that have been removed.
type Bills struct {
	Current FleetBill `json:"current"`
	// Previous is zero until a billing month has ended.
	Previous FleetBill `json:"previous,omitzero"`
	// Fault explains why the bills are not being saved or may be wrong.
	Fault string `json:"fault,omitempty"`
}

// FleetBill is the sum of the peers' bills for one billing month.
type FleetBill struct {
	// Month is as in [Bill]. The month lasts from Start until End.
	Month string    `json:"month"`
	Start time.Time `json:"start,omitzero"`
	End   time.Time `json:"end,omitzero"`
	// Since is when counting began. It is later than Start if the bills cover only a part of the month.
	Since time.Time `json:"since,omitzero"`
	Usage
	// Unidentified and CarriedOver are the link bytes on no peer's bill. With Link, they add up to the
	// gateway's total. Unidentified counts joins and other connection attempts. CarriedOver
	// is known only from an earlier total, as when the month file is older than the bills.
	Unidentified uint64 `json:"bytes_unidentified,omitempty"`
	CarriedOver  uint64 `json:"bytes_carried_over,omitempty"`
	// TotalSaved is what the gateway's total has saved, which includes those two. It is the month's figure wherever
	// one is shown for all peers.
	TotalSaved int64 `json:"bytes_saved_total,omitempty"`
	// Costs has one entry for each currency, in alphabetical order. It omits peers without a price.
	Costs []FleetCost `json:"costs,omitempty"`
	// HasOwnPrices is true if a bill with traffic has another price than the gateway. No single price then applies to
	// the gateway's total, so its cost is Costs, and the bytes on no peer's bill cost nothing.
	HasOwnPrices bool `json:"own_prices,omitempty"`
	// OverBudget counts the peers whose forecast exceeds their budget.
	OverBudget int `json:"over_budget"`
	// Removed is the part of Link and Costs that belongs to former peers.
	Removed RemovedBills `json:"removed,omitzero"`
}

// RemovedBills sums the bills of the peers that had traffic in a billing month, and have been removed.
type RemovedBills struct {
	Peers int    `json:"peers"`
	Link  uint64 `json:"bytes_link"`
	// Costs is as in [FleetBill].
	Costs []FleetCost `json:"costs,omitempty"`
}

// FleetCost sums the costs of the peers whose price is in one currency.
type FleetCost struct {
	Currency     string  `json:"currency"`
	Cost         float64 `json:"cost"`
	ForecastCost float64 `json:"forecast_cost"`
	// SavedCost is what the saved bytes would have cost. It may be negative.
	SavedCost float64 `json:"saved_cost,omitempty"`
}
