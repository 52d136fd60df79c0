// Package rpfilter reads Linux's count of the packets that reverse-path filtering has dropped.

package tun

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// File is where the kernel shows the count.
const File = "/proc/net/netstat"

// Drops returns the count since boot from a file such as [File], and reports whether the count is known.
func Drops(path string) (n uint64, ok bool) {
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
