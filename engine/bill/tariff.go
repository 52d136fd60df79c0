package bill

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"sheaf/internal/base/quantity"
)

// maxBytes is the largest volume in a price or a budget. A float64 represents it exactly.
const maxBytes = 1e15

// maxCurrency is the length of the longest currency name, in characters.
const maxCurrency = 8

// parseVolume parses a size whose number may be left out, as in "GB".
func parseVolume(s string) (int64, error) {
	if number, _ := quantity.CutNumber(s); number == "" {
		s = "1 " + s
	}
	n, err := quantity.ParseSize(s)
	if err == nil && (n < 1 || n > maxBytes) {
		err = fmt.Errorf("%s is not between 1 B and 1000 TB", s)
	}
	return n, err
}

// A Price is written like "4 EUR/GB", "$0.09/GB" or "4,50 €/500 MB". The zero value means no price.
type Price struct {
	Currency string  // Currency is as written, except that a three-letter code is in upper case.
	PerGB    float64 // PerGB is the price of 1,000,000,000 bytes.
}

// UnmarshalText parses a price.
func (p *Price) UnmarshalText(b []byte) error {
	money, volume := quantity.CutPer(string(b))
	number, currency := splitMoney(money)
	if _, unit := quantity.CutNumber(volume); number == "" || currency == "" || unit == "" {
		return fmt.Errorf(`%q is not a price like "4 EUR/GB" or "0.5 USD/100 kB"`, b)
	}
	amount, amountErr := quantity.ParseNumber(number)
	bytes, volumeErr := parseVolume(volume)
	if err := cmp.Or(amountErr, volumeErr); err != nil {
		return fmt.Errorf("price %q: %w", b, err)
	}
	if bytes != 1e9 { // A price per GB must survive MarshalText without rounding.
		amount = amount * 1e9 / float64(bytes)
	}
	*p = Price{currency, amount}
	return nil
}

// MarshalText formats a price for UnmarshalText. The zero value has no text.
func (p Price) MarshalText() ([]byte, error) {
	if p == (Price{}) {
		return nil, nil
	}
	return fmt.Appendf(nil, "%s %s/GB", strconv.FormatFloat(p.PerGB, 'f', -1, 64), p.Currency), nil
}

// splitMoney separates a number from the currency before or after it. The currency is empty if it
// is missing or invalid.
func splitMoney(s string) (number, currency string) {
	skipCurrency := func(s string) string {
		return strings.TrimLeftFunc(s, func(r rune) bool { return unicode.In(r, unicode.L, unicode.Sc) })
	}
	rest := skipCurrency(s)
	before := s[:len(s)-len(rest)]
	number, after := quantity.CutNumber(rest)
	currency = before + after
	switch length := utf8.RuneCountInString(currency); {
	case before != "" && after != "", skipCurrency(after) != "", length > maxCurrency:
		return number, ""
	case strings.HasPrefix(rest, ".") && strings.ContainsFunc(before, unicode.IsLetter):
		return number, "" // In "Rs.50" the point may end an abbreviation.
	case length == 3 && len(currency) == 3:
		return number, strings.ToUpper(currency)
	}
	return number, currency
}

// A Budget is a monthly volume, written like "500 MB" or "500 MB/month". The zero value means no budget.
type Budget struct{ Bytes uint64 }

// UnmarshalText parses a budget.
func (u *Budget) UnmarshalText(b []byte) error {
	volume, period := quantity.CutPer(string(b))
	monthly := slices.Contains([]string{"", "mo", "month"}, strings.ToLower(period))
	if number, unit := quantity.CutNumber(volume); number == "" || unit == "" || !monthly {
		return fmt.Errorf(`%q is not a budget like "500 MB/month" or "1.5 GB/month"`, b)
	}
	bytes, err := parseVolume(volume)
	if err != nil {
		return fmt.Errorf("budget %q: %w", b, err)
	}
	u.Bytes = uint64(bytes)
	return nil
}

// MarshalText formats a budget in the largest unit that divides it. The zero value has no text.
func (u Budget) MarshalText() ([]byte, error) {
	if u.Bytes == 0 {
		return nil, nil
	}
	n := u.Bytes
	units := []string{"B", "kB", "MB", "GB"}
	for len(units) > 1 && n%1000 == 0 {
		n = n / 1000
		units = units[1:]
	}
	return fmt.Appendf(nil, "%d %s/month", n, units[0]), nil
}

// A Tariff is a price and a budget, either of which may be missing.
type Tariff struct {
	Currency string  `json:"currency,omitempty"` // Currency is empty without a price.
	PerGB    float64 `json:"price_per_gb,omitempty"`
	Budget   uint64  `json:"budget_bytes,omitempty"` // Budget is in bytes per month.
}

// NewTariff combines a price and a budget.
func NewTariff(p Price, b Budget) Tariff { return Tariff{p.Currency, p.PerGB, b.Bytes} }

// IsZero reports whether the tariff has neither a price nor a budget.
func (t Tariff) IsZero() bool { return t == Tariff{} }

// A Cost is a number of bytes and their price under a tariff.
type Cost struct {
	Bytes uint64  `json:"bytes"`
	Money float64 `json:"money"` // Money is in the tariff's currency. It is 0 without a price.
}

// Of returns the cost of a number of bytes.
func (t Tariff) Of(bytes uint64) Cost { return Cost{bytes, t.PerGB * float64(bytes) / 1e9} }
