package replay

import (
	"strings"

	"sheaf/engine/bill"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/view"
)

// exactly returns the range that has only one value.
func exactly(bytes uint64) replay.Range { return replay.Range{Low: bytes, High: bytes} }

// formatEnds formats both ends of a range, or its only value.
func formatEnds(r replay.Range, format func(bytes uint64) string) string {
	if r.Low == r.High {
		return format(r.Low)
	}
	return format(r.Low) + " to " + format(r.High)
}

func sizeRange(r replay.Range) string {
	return formatEnds(r, func(bytes uint64) string { return display.Size(float64(bytes)) })
}

func moneyRange(r replay.Range, tariff bill.Tariff) string {
	return formatEnds(r, func(bytes uint64) string { return view.Money(tariff.Of(bytes).Money, tariff) })
}

// pricedRange returns the bytes of a range, followed by their cost if a price is set.
func pricedRange(r replay.Range, tariff bill.Tariff) string {
	if tariff.Currency == "" {
		return sizeRange(r)
	}
	return sizeRange(r) + ", " + moneyRange(r, tariff)
}

// ratioRange compares the ends of a range with the bytes without sheaf, as in "3.5 to 1.4x less".
func ratioRange(without, first, second uint64) string {
	text := display.Ratio(float64(without), float64(first))
	if other := display.Ratio(float64(without), float64(second)); other != text {
		text += " to " + other
	}
	if strings.HasSuffix(text, "x less") {
		return strings.Replace(text, "x less to ", " to ", 1)
	}
	return text
}
