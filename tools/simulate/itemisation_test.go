//go:build linux

package simulate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sheaf/internal/testbed/sites"
)

// An itemisation counts the packets of a period by their sender and kind. The zero value counts nothing.
type itemisation struct {
	period time.Duration
	items  map[string]tally
}

type tally struct{ packets, bytes int }

func (it itemisation) add(t *transit) {
	if it.items != nil {
		item := t.kind() + " from the " + t.from.site.name
		it.items[item] = tally{it.items[item].packets + 1, it.items[item].bytes + t.size()}
	}
}

// kind names a packet by what is visible on the link (engine/wire/SPEC.md).
func (t *transit) kind() string {
	const longHeader, fixedBit, paddedSize = 0x80, 0x40, 1200
	switch {
	case t.tcp:
		return "TCP"
	case len(t.data) <= 1:
		return "keepalive"
	case t.data[0]&fixedBit == 0:
		return fmt.Sprintf("datagram of type %x", t.data[0]>>4)
	case t.data[0]&longHeader != 0:
		return "QUIC handshake"
	case len(t.data) >= paddedSize:
		return "QUIC, padded or full,"
	}
	return "QUIC"
}

// surcharge returns the MB a month that some more bytes for each packet would add.
func (it itemisation) surcharge(bytes int) (month float64) {
	for _, c := range it.items {
		month += sites.Monthly(float64(bytes*c.packets), it.period)
	}
	return month
}

// String lists the items with their share of a month.
func (it itemisation) String() string {
	var b strings.Builder
	for _, item := range slices.Sorted(maps.Keys(it.items)) {
		c := it.items[item]
		fmt.Fprintf(&b, "\n%7.2f MB a month: %6d packets of %4d bytes: %s", sites.Monthly(float64(c.bytes), it.period), c.packets, c.bytes/c.packets, item)
	}
	return b.String()
}
