package view

import (
	"fmt"
	"io"
	"net/netip"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
)

// writeDevices writes the traffic of each client in both directions.
func writeDevices(w io.Writer, devices []engine.DeviceStatus, v *Options) {
	var rows []Portion
	at, all := map[netip.Addr]int{}, uint64(0)
	for _, d := range devices {
		if _, met := at[d.Address]; !met { // A client can appear under several peers.
			address, _ := d.Address.MarshalText() // The row of unlisted clients has no address.
			at[d.Address] = len(rows)
			rows = append(rows, Portion{Name: string(address)})
		}
		rows[at[d.Address]].Add(Portion{Count: d.Packets, In: d.Bytes})
		all += d.Bytes
	}
	if all == 0 {
		return
	}
	t := display.NewTable("by device", "\tpackets", "\twithout sheaf", "\tshare")
	for _, r := range Top(ranked(rows, v.Sort, func(p *Portion) Portion { return *p }), v.Top) {
		t.Add(r.Name, display.Number(r.Count), display.Size(float64(r.In)), fmt.Sprintf("%.1f%%", 100*float64(r.In)/float64(all)))
	}
	t.Write(w)
}
