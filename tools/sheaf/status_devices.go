package main

import (
	"fmt"
	"io"
	"net/netip"

	"sheaf/engine"
)

// writeDevices writes what clients sent and got.
func writeDevices(w io.Writer, devices []engine.DeviceStatus, v *statusView) {
	var rows []portion
	at, all := map[netip.Addr]int{}, uint64(0)
	for _, d := range devices {
		if _, met := at[d.Address]; !met { // else with another peer
			address, _ := d.Address.MarshalText() // empty for the others
			at[d.Address] = len(rows)
			rows = append(rows, portion{name: string(address)})
		}
		rows[at[d.Address]].add(portion{count: d.Packets, in: d.Bytes})
		all += d.Bytes
	}
	if all == 0 {
		return
	}
	t := newTable("by device", "\tpackets", "\tin", "\tof all")
	for _, r := range leading(ranked(rows, v.sort, func(p *portion) portion { return *p }), v.top) {
		t.add(r.name, number(r.count), size(float64(r.in)), fmt.Sprintf("%.1f%%", 100*float64(r.in)/float64(all)))
	}
	t.write(w)
}
