package bill

import (
	"encoding"
	"strconv"
	"strings"
	"testing"
)

func TestTariff(t *testing.T) {
	for text, want := range map[string]Price{
		"4 EUR/GB": {"EUR", 4}, "0.5$/MB": {"$", 500}, "10 € / 500 MB": {"€", 20}, "0 zł/kB": {"zł", 0}, "1024 JPY/KiB": {"JPY", 1e9},
		"$0.09/GB": {"$", 0.09}, "€4.50/GB": {"€", 4.5}, "4,50\u00a0€/GB": {"€", 4.5}, "4 eur/gb": {"EUR", 4}, "4,5 EUR/GB": {"EUR", 4.5},
		" USD 1,500.00 per TB ": {"USD", 1.5}, "1.500 EUR/GB": {"EUR", 1.5}, "1.125 EUR/GB": {"EUR", 1.125}, "$.5/GB": {"$", 0.5}, "1 abcdefgh/GB": {"abcdefgh", 1},
	} {
		var p Price
		if err := p.UnmarshalText([]byte(text)); err != nil || p != want {
			t.Errorf("the price %s is read as %v, %v, want %v", text, p, err, want)
		}
	}
	for text, want := range map[string]uint64{"500MB": 500e6, "1,5 gb per Month": 15e8, "500 MB/month": 500e6, "1.5GiB / month": 3 << 29, "1 B/month": 1, "1000 TB/month": maxBytes} {
		var b Budget
		if err := b.UnmarshalText([]byte(text)); err != nil || b.Bytes != want {
			t.Errorf("the budget %s is read as %v, %v, want %v bytes", text, b, err, want)
		}
	}
	if got := NewTariff(Price{"EUR", 4}, Budget{}).Of(500e6); got != (Cost{500e6, 2}) {
		t.Errorf("the cost of 500 MB at 4 EUR for each GB is %v, want 2", got)
	}
}

func TestNoTariff(t *testing.T) {
	refused := func(v encoding.TextUnmarshaler, want string, texts ...string) {
		for _, text := range texts {
			if err := v.UnmarshalText([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v, want %q", text, err, want)
			}
		}
	}
	refused(new(Price), "not a price like", "", "4", "4/GB", "4 EUR", "-4 EUR/GB", "$4 EUR/GB", "Rs.50/GB", "1 abcdefghi/GB", "4 EUR/500", "NaN EUR/GB", "1e999 EUR/GB", "4 \x1b/GB", "4 \xff/GB")
	refused(new(Price), "is not one of the units B, kB", "4 EUR/Gb", "4 EUR/month")
	refused(new(Price), "write 1500 or 1.5", "1,500 EUR/GB", "4 EUR/1,500 MB")
	refused(new(Price), "not between", "4 EUR/0 GB")
	refused(new(Budget), "not a budget like", "", "500", "MB", "500 MB/day", "-1 MB/month")
	refused(new(Budget), "is not one of the units B, kB", "20 EUR/month")
	refused(new(Budget), "not between", "0 MB/month", "0.9 B/month", "1000.001 TB/month")
}

// A currency reaches terminals and metric labels, and a price is encoded as JSON.
func FuzzTariff(f *testing.F) {
	f.Add("US$ 1.500,25 per 2 GiB")
	f.Add("500 MB/month")
	f.Fuzz(func(t *testing.T, text string) {
		var p Price
		if p.UnmarshalText([]byte(text)) == nil && (strconv.Quote(p.Currency) != `"`+p.Currency+`"` || !(p.PerGB >= 0 && p.PerGB < 1e50)) {
			t.Errorf("%q is accepted as the price %v, want a printable currency and an amount from 0 to below 1e50", text, p)
		}
		var b Budget
		if b.UnmarshalText([]byte(text)) == nil && (b.Bytes < 1 || b.Bytes > maxBytes) {
			t.Errorf("%q is accepted as the budget %v, want from 1 to maxBytes bytes", text, b)
		}
	})
}
