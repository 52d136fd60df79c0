package usertext

import (
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// converted matches the text that a spreadsheet may turn into a formula, a number, a date or a truth
// value: whatever does not begin with a letter, and a few words.
var converted = lazyregexp.New(`(?i)^\PL|^(true|false)\s*$|` +
	`^(jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t(ember)?)?|oct(ober)?|nov(ember)?|dec(ember)?)[\s\d.,/-]+$`)

// CSVField returns s as a CSV field that stays text in a spreadsheet. Text such as =A1, 007 or
// mar-1 gets a leading apostrophe, so a program recovers s by removing one. The field is always
// quoted, because some spreadsheets also split at semicolons and tabs.
func CSVField(s string) string {
	if converted().MatchString(s) {
		s = "'" + s
	}
	return `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
}
