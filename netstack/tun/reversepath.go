package tun

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// NetstatFile is where Linux shows the counters of its IP stack.
const NetstatFile = "/proc/net/netstat"

// ReversePathDrops returns how many packets reverse-path filtering has dropped since boot, from a file such as
// [NetstatFile]. It reports whether the count is known.
func ReversePathDrops(path string) (n uint64, ok bool) {
	b, _ := os.ReadFile(path)
	lines := strings.Split(string(b), "\n") // Each line of names is followed by one of values.
	for i := 0; i+1 < len(lines); i += 2 {
		values := strings.Fields(lines[i+1])
		if column := slices.Index(strings.Fields(lines[i]), "IPReversePathFilter"); column >= 0 &&
			column < len(values) {
			n, err := strconv.ParseUint(values[column], 10, 64)
			return n, err == nil
		}
	}
	return 0, false
}
