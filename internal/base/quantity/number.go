// Package quantity parses numbers, sizes and durations as people write them, for files and flags.
// [Grouped] writes a number for people to read.
//
// Units may have any letter case, and any kind of space may precede them. A spelling with two
// common meanings is refused with an error that names both. The exception is a single point, which is
// always a decimal point, as in TOML; see [CheckPoints]. The result never depends on the locale.
package quantity

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"sheaf/internal/base/lazyregexp"
)

// maxNumber is the length of the longest number in bytes. It bounds the cost of exact arithmetic.
const maxNumber = 40

var (
	// ambiguous matches a number whose comma or point could mark decimals or thousands.
	ambiguous = lazyregexp.New(`^[1-9]\d{0,2}[.,]\d{3}$`)
	// Each of numberForms captures the whole part and the fraction.
	numberForms = []func() *regexp.Regexp{
		lazyregexp.New(`^(\d*)(?:[.,](\d+))?$`),
		lazyregexp.New(`^([1-9]\d{0,2}(?:[\p{Zs}_'’]\d{3})+)(?:[.,](\d+))?$`),
		lazyregexp.New(`^([1-9]\d{0,2}(?:,\d{3})+)(?:\.(\d+))?$`),
		lazyregexp.New(`^([1-9]\d{0,2}(?:\.\d{3})+)(?:,(\d+))?$`),
	}
)

// ParseNumber parses a non-negative decimal number such as 4.5, 4,50 or 1,500.25.
func ParseNumber(s string) (float64, error) {
	n, err := parseExact(strings.TrimSpace(s))
	if err != nil {
		return 0, err
	}
	f, _ := n.Float64()
	return f, nil
}

func parseExact(s string) (*big.Rat, error) {
	if len(s) > maxNumber {
		return nil, fmt.Errorf("the number is longer than %d characters", maxNumber)
	}
	if ambiguous().MatchString(s) && strings.Contains(s, ",") {
		return nil, ambiguityOf(s, "comma")
	}
	for _, form := range numberForms {
		if m := form().FindStringSubmatch(s); m != nil {
			if n, ok := new(big.Rat).SetString(digits(m[1]) + "." + m[2]); ok {
				return n, nil
			}
		}
	}
	return nil, fmt.Errorf("%q is not a number like 1500 or 1.5", s)
}

func isDigit(r rune) bool { return '0' <= r && r <= '9' }

// digits returns s without its separators.
func digits(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return !isDigit(r) }), "")
}

// CutNumber splits s after its leading number, which it does not validate. The number is empty if
// s starts with something else. Neither result has surrounding space.
func CutNumber(s string) (number, rest string) {
	return cutWhile(s, func(r rune) bool {
		return isDigit(r) || unicode.IsSpace(r) || strings.ContainsRune(".,_'’", r)
	})
}

func cutWhile(s string, match func(rune) bool) (prefix, rest string) {
	rest = strings.TrimLeftFunc(s, match)
	return strings.TrimSpace(s[:len(s)-len(rest)]), strings.TrimSpace(rest)
}

// scale returns number times unit, rounded to the nearest integer. It refuses a result between 0
// and 1, because zero usually means "default" or "off".
func scale(number string, unit int64, smallest string) (*big.Int, error) {
	n, err := parseExact(number)
	if err != nil {
		return nil, err
	}
	n.Mul(n, big.NewRat(unit, 1))
	if n.Sign() > 0 && n.Cmp(big.NewRat(1, 1)) < 0 {
		return nil, fmt.Errorf("the value must be 0 or at least %s, not between them", smallest)
	}
	n.Add(n, big.NewRat(1, 2))
	return new(big.Int).Quo(n.Num(), n.Denom()), nil
}

// Grouped formats n with thousands separators.
func Grouped(n uint64) string {
	s := strconv.FormatUint(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
