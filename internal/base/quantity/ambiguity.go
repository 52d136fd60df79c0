package quantity

import (
	"fmt"
	"strings"
	"time"
	"unicode"
)

// CheckPoints returns an error if a point in a valid size, duration or price could mark thousands, as
// in "1.500 GB". The parsers read it as a decimal point, so the error usually serves as a warning.
//
// The forms that programs write are not ambiguous: Go's "1.125s", and a price such as "1.125 EUR/GB".
func CheckPoints(s string) error {
	if _, err := time.ParseDuration(strings.TrimSpace(s)); err == nil {
		return nil
	}
	for rest := s; rest != ""; {
		var number string
		number, rest = CutNumber(strings.TrimLeftFunc(rest, func(r rune) bool { return !isDigit(r) }))
		if !ambiguous().MatchString(number) || strings.Contains(number, ",") {
			continue
		}
		if strings.HasSuffix(number, "0") || !isRestOfPrice(rest) {
			return ambiguityOf(number, "point")
		}
	}
	return nil
}

// isRestOfPrice reports whether s is what follows the amount of a price, such as "EUR/GB".
func isRestOfPrice(s string) bool {
	_, volume := CutPer(" " + s)
	unit := strings.TrimLeftFunc(volume, func(r rune) bool { return !unicode.IsLetter(r) })
	return unit != "" && sizeUnits[strings.ToLower(unit)] != 0
}

// ambiguityOf returns an error that spells both meanings of an ambiguous number.
func ambiguityOf(number, mark string) error {
	decimal := strings.TrimSuffix(strings.TrimRight(strings.Replace(number, ",", ".", 1), "0"), ".")
	if ambiguous().MatchString(decimal) {
		decimal += "0"
	}
	return fmt.Errorf("%s is ambiguous, because a %s can mark thousands or decimals: write %s or %s",
		number, mark, digits(number), decimal)
}
