package quantity

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
)

// check parses each text. A refused text maps to a part of its error.
func check[T comparable](t *testing.T, parse func(string) (T, error), accepted map[string]T, refused map[string]string) {
	t.Helper()
	for text, want := range accepted {
		if got, err := parse(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	for text, want := range refused {
		if got, err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, want)
		}
	}
}

func TestParseNumber(t *testing.T) {
	longest := strings.Repeat("0", maxNumber-1) + "7"
	check(t, ParseNumber, map[string]float64{
		"010": 10, "4,50": 4.5, ".5": 0.5, "0,125": 0.125, "1.500": 1.5, "1.125": 1.125, "0.500": 0.5, "1500,125": 1500.125, longest: 7,
		"1,500.25": 1500.25, "1.500,25": 1500.25, "1,500,000": 15e5, "1.500.000": 15e5, "1\u202f500,5": 1500.5, "1'500": 1500,
	}, map[string]string{
		"1,500": "write 1500 or 1.5", "1,125": "write 1125 or 1.1250",
		"100,000": "write 100000 or 100", "0" + longest: "longer than",
		"": "not a number", ".": "not a number", "1 5": "not a number", "1,5,0": "not a number", "-1": "not a number", "1e3": "not a number",
	})
}

func TestParseSize(t *testing.T) {
	check(t, ParseSize, map[string]int64{
		"0": 0, "4096": 4096, "1 B": 1, "500MB": 500e6, "128MiB": 128 << 20, " 128\u00a0mib ": 128 << 20, "1Gi": 1 << 30, "1,5 gb": 15e8,
		"0.1 KiB": 102, "1.000 MB": 1e6, "1.024kB": 1024, "1.1250 GB": 1125e6, "1.000.000 B": 1e6, "9223372036854775807 bytes": math.MaxInt64,
	}, map[string]string{
		"500 Mb": "bits or bytes", "128M": "MB for a power of 1000, or MiB", "1 Mbit": "not one of", "1,024 kB": "ambiguous",
		"": "not a size", "-1 MB": "not a size", "0.9 B": "at least 1 B", "9223372036854775808": "too large",
	})
	check(t, ParseByteRate, map[string]int64{"1 MB": 1e6, "1MB/s": 1e6, "1 kB per second": 1e3}, map[string]string{"1 MB/min": "not a rate"})
}

func TestParseDuration(t *testing.T) {
	check(t, ParseDuration, map[string]time.Duration{
		"0": 0, "1.500 ms": 15e5, "25 s": 25 * time.Second, "1min": time.Minute, "1d": 24 * time.Hour, "5\u00a0MS": 5 * time.Millisecond, "2 µs": 2000, "1.234µs": 1234,
		"1 Hour 30 minutes": 90 * time.Minute, "1,5 s": 1500 * time.Millisecond, "-1s": -time.Second, "9223372036854775807 ns": math.MaxInt64,
	}, map[string]string{
		"": "not a duration", "25": "with its unit", "1h 30": "with its unit", "1 month": "not a duration", "1M": "minutes or months",
		"1,500 ms": "ambiguous", "9223372036854775807 ns 1 ns": "too long",
	})
}

func TestCheckPoints(t *testing.T) {
	for text, want := range map[string]string{
		"1.000 MB": "write 1000 or 1", "1.024kB": "write 1024 or 1.0240", "1.024": "1024", "1.024 GB/month": "1024", "1.125 MB/s": "1125",
		"1 min 1.500 s": "1500", "$1.500/GB": "1500", "1.125 EUR/1.024 MB": "1024",
	} {
		if err := CheckPoints(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
	for _, text := range []string{"", "1.5 GB", "0.500 s", "1000.500 MB", "1.0240 GB", "1.000.000 B", "1 001.500 MB", "1.500s", "1.125 EUR/GB", "$1.125 per 5 GB"} {
		if err := CheckPoints(text); err != nil {
			t.Errorf("CheckPoints(%q) = %v, want nil", text, err)
		}
	}
}

func TestParseDay(t *testing.T) {
	check(t, ParseDay, map[string]int{"15": 15, " 15th ": 15, "1ST": 1, "22nd": 22, "the 3rd": 3, "05": 5, "15.": 15, "First": 1, "last": 31},
		map[string]string{"": "not a day", "th": "not a day", "-1": "not a day", "1.5": "not a day", "100": "not a day", "15 May": "not a day"})
}

// An accepted value survives being printed and parsed again, and Go's spellings keep their meaning.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"1.500,25 MiB/s", "1 h 30 min", "1h2m3.5s"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := ParseByteRate(text); err == nil {
			check(t, ParseSize, map[string]int64{fmt.Sprint(n, " B"): n}, nil)
		}
		if d, err := ParseDuration(text); err == nil && d >= 0 {
			check(t, ParseDuration, map[string]time.Duration{fmt.Sprint(int64(d), " ns"): d}, nil)
		}
		if CheckPoints(text) != nil && !strings.Contains(text, ".") {
			t.Errorf("%q has no point", text)
		}
		if day, err := ParseDay(text); err == nil {
			check(t, ParseDay, map[string]int{fmt.Sprint(day): day}, nil)
		}
		if d, err := time.ParseDuration(text); err == nil {
			check(t, ParseDuration, map[string]time.Duration{text: d}, nil)
		}
	})
}
