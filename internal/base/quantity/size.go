package quantity

import (
	"fmt"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// sizeUnits includes Ki, Mi, Gi and Ti, which Kubernetes uses.
var sizeUnits = map[string]int64{
	"": 1, "b": 1, "byte": 1, "bytes": 1,
	"kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// bitUnit matches units such as Mb, in which the letter case looks deliberate and means bits.
var bitUnit = lazyregexp.New(`^[KMGT]i?b$`)

// ParseSize parses a number of bytes such as 4096, 500MB or 1.5 GiB.
func ParseSize(s string) (int64, error) {
	number, name := CutNumber(s)
	unit, known := sizeUnits[strings.ToLower(name)]
	const unknown = "%q is not one of the units B, kB, MB, GB, TB, KiB, MiB, GiB, TiB"
	switch {
	case number == "":
		return 0, fmt.Errorf(`%q is not a size like "500 MB" or "128 MiB"`, s)
	case bitUnit().MatchString(name):
		return 0, fmt.Errorf(unknown+": it could mean bits or bytes; write %sB for bytes", name, name[:len(name)-1])
	case len(name) == 1 && strings.Contains("KMGT", strings.ToUpper(name)):
		return 0, fmt.Errorf("%q is ambiguous: write %[2]sB for a power of 1000, or %[2]siB for a power of 1024",
			name, strings.ToUpper(name))
	case !known:
		return 0, fmt.Errorf(unknown, name)
	}
	n, err := scale(number, unit, "1 B")
	if err != nil {
		return 0, err
	}
	if !n.IsInt64() {
		return 0, fmt.Errorf("%q is too large", s)
	}
	return n.Int64(), nil
}

var per = lazyregexp.New(`(?i)/|[\s\p{Zs}]per[\s\p{Zs}]`)

// CutPer splits a ratio such as "500 MB/month" or "4 EUR per GB". The denominator is empty if s is
// not a ratio. Neither result has surrounding space.
func CutPer(s string) (numerator, denominator string) {
	parts := append(per().Split(s, 2), "")
	return strings.TrimSpace(parts[0]), strings.TrimSpace(parts[1])
}
