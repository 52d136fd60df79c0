package quantity

import (
	"fmt"
	"strconv"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

var ordinal = lazyregexp.New(`(?i)^(?:the\s+)?(\d{1,2})(?:st|nd|rd|th|\.)?$`)

// ParseDay parses a day of the month such as 15, 15th or last. The last day is 31. The caller checks
// the range.
func ParseDay(s string) (int, error) {
	s = strings.TrimSpace(s)
	switch strings.ToLower(s) {
	case "first":
		return 1, nil
	case "last":
		return 31, nil
	}
	m := ordinal().FindStringSubmatch(s)
	if m == nil {
		return 0, fmt.Errorf(`%q is not a day of the month like 15, "15th" or "last"`, s)
	}
	return strconv.Atoi(m[1])
}
