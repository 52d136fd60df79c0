package display

import (
	"fmt"
	"math"
	"time"

	"sheaf/internal/base/quantity"
)

// Number formats n with thousands separators.
func Number(n uint64) string { return quantity.Grouped(n) }

// Count formats a number followed by a noun in the singular or plural.
func Count(n uint64, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return Number(n) + " " + thing + "s"
}

// Size formats a number of bytes in decimal units.
func Size(n float64) string {
	units := [...]string{"kB", "MB", "GB", "TB"}
	if n < 999.5 {
		return fmt.Sprintf("%.0f B", n)
	}
	for i, unit := range units {
		n /= 1000
		if n < 999.95 || i == len(units)-1 {
			return fmt.Sprintf("%.1f %s", n, unit)
		}
	}
	return ""
}

// Average formats the mean number of bytes per item.
func Average(bytes float64, things uint64) string {
	if things == 0 {
		return "-"
	}
	b := bytes / float64(things)
	switch {
	case b < 9.995:
		return fmt.Sprintf("%.2f B", b)
	case b < 999.5:
		return fmt.Sprintf("%.1f B", b)
	}
	return Size(b)
}

// MinRatioBytes is how much traffic, with or without sheaf, a summary needs for a ratio. The first
// few packets have nothing to be merged with, so their ratio does not predict the savings.
const MinRatioBytes = 10_000

// SummaryRatio is like [Ratio], but returns a dash for less traffic than [MinRatioBytes].
func SummaryRatio(plain, link uint64) string {
	if max(plain, link) < MinRatioBytes {
		return "-"
	}
	return Ratio(float64(plain), float64(link))
}

// minFactor is the smallest factor that is not rounded to 1.0.
const minFactor = 1.05

// Ratio compares a bytes without sheaf to b bytes with sheaf, as in "3.5x less". A factor of 1.0 is "the same".
func Ratio(a, b float64) string {
	switch {
	case a <= 0 || b <= 0:
		return "-"
	case max(a/b, b/a) < minFactor:
		return "the same"
	case a >= b:
		return factor(a/b) + " less"
	}
	return factor(b/a) + " more"
}

func factor(r float64) string {
	if r < 9.95 {
		return fmt.Sprintf("%.1fx", r)
	}
	return fmt.Sprintf("%.0fx", math.Round(r))
}

// Duration formats a duration in its two largest units.
func Duration(d time.Duration) string {
	s := int64(max(d, 0) / time.Second)
	switch {
	case s < 60:
		return fmt.Sprintf("%d s", s)
	case s < 3600:
		return fmt.Sprintf("%d min %d s", s/60, s%60)
	case s < 86400:
		return fmt.Sprintf("%d h %d min", s/3600, s%3600/60)
	}
	return fmt.Sprintf("%s d %d h", Number(uint64(s/86400)), s%86400/3600)
}

// Milliseconds formats a duration in milliseconds with one decimal.
func Milliseconds(d time.Duration) string {
	return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
}
