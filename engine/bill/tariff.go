// Package bill says what a metered link costs: a [Tariff] turns bytes into money, and a
// [Book] keeps the bytes of the month over restarts.
//
// Bytes are IP's, of both directions together, and months those of the calendar in UTC. What
// an operator rounds up, includes or charges beside them is not known here. Nothing is ever
// refused for what it costs.
package bill

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
)

// units are those of bytes. Case matters: Mb would be bits.
var units = map[string]float64{
	"B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12,
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
}

const number = `\d{1,12}(?:\.\d{1,12})?`

// The forms are compiled where they are used, once in a run: they hold megabytes of Unicode's letters.
const (
	priceForm  = `^(` + number + `) *([\p{L}\p{Sc}]{1,8}) */ *(` + number + `)? *(\pL+)$`
	budgetForm = `^(` + number + `) *(\pL+) */ *month$`
)

// maxBytes is the most that a price or a budget names: a float64 still has each of them.
const maxBytes = 1e15

// parseBytes returns so many of a unit, or one where amount is empty.
func parseBytes(amount, unit string) (float64, error) {
	n, ok := units[unit]
	if !ok {
		return 0, fmt.Errorf("%q is not one of the units B, kB, MB, GB, TB, KiB, MiB, GiB, TiB", unit)
	}
	if times, err := strconv.ParseFloat(amount, 64); err == nil {
		n *= times
	}
	if n < 1 || n > maxBytes {
		return 0, fmt.Errorf("%s %s is not between 1 B and 1000 TB", amount, unit)
	}
	return math.Round(n), nil
}

// A Price is written like "4 EUR/GB" or "10 USD/500 MB". The zero value is none.
type Price struct {
	Currency string  // as written
	PerGB    float64 // for 1,000,000,000 bytes
}

// UnmarshalText parses a price.
func (p *Price) UnmarshalText(b []byte) error {
	m := regexp.MustCompile(priceForm).FindStringSubmatch(string(b))
	if m == nil {
		return fmt.Errorf(`%q is not a price like "4 EUR/GB" or "0.5 USD/100 kB"`, b)
	}
	bytes, err := parseBytes(m[3], m[4])
	if err != nil {
		return fmt.Errorf("price %q: %w", b, err)
	}
	money, _ := strconv.ParseFloat(m[1], 64) // a number by its form
	*p = Price{m[2], money * 1e9 / bytes}
	return nil
}

// A Budget is the bytes of a month, written like "500 MB/month". The zero value is none.
type Budget struct{ Bytes uint64 }

// UnmarshalText parses a budget.
func (u *Budget) UnmarshalText(b []byte) error {
	m := regexp.MustCompile(budgetForm).FindStringSubmatch(string(b))
	if m == nil {
		return fmt.Errorf(`%q is not a budget like "500 MB/month" or "1.5 GB/month"`, b)
	}
	bytes, err := parseBytes(m[1], m[2])
	if err != nil {
		return fmt.Errorf("budget %q: %w", b, err)
	}
	u.Bytes = uint64(bytes)
	return nil
}

// A Tariff is a price and a budget, either of which may be missing.
type Tariff struct {
	Currency string  `json:"currency,omitempty"` // empty without a price
	PerGB    float64 `json:"price_per_gb,omitempty"`
	Budget   uint64  `json:"budget_bytes,omitempty"` // of a month
}

// NewTariff returns the two together.
func NewTariff(p Price, b Budget) Tariff { return Tariff{p.Currency, p.PerGB, b.Bytes} }

// IsZero reports whether both are missing.
func (t Tariff) IsZero() bool { return t == Tariff{} }

// A Cost is bytes under a tariff.
type Cost struct {
	Bytes uint64  `json:"bytes"`
	Money float64 `json:"money"` // in the tariff's currency; 0 without a price
}

// Of returns the cost of so many bytes.
func (t Tariff) Of(bytes uint64) Cost { return Cost{bytes, t.PerGB * float64(bytes) / 1e9} }
