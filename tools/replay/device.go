package replay

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
)

// MaxDevices is how many a Survey lists.
const MaxDevices = 1000

// countedDevices bounds those counted apart. At it the half with fewer bytes gives way, and one
// of these that comes back is counted anew.
const countedDevices = 1 << 14

// A DeviceReport is what an address at the clients' end sent and got. The bytes of a frame are
// shared out among its packets by their sizes, and the link's own in proportion to that.
type DeviceReport struct {
	Address netip.Addr `json:"address,omitzero"` // zero for all those that are not listed
	Name    string     `json:"name,omitempty"`   // in Config.Names
	Packets uint64     `json:"packets"`
	Share
}

func (d *DeviceReport) add(o *DeviceReport) {
	d.Packets += o.Packets
	d.BytesIn += o.BytesIn
	d.BytesWire += o.BytesWire
}

// devices counts by device. The zero value is ready.
type devices struct {
	apart map[netip.Addr]*DeviceReport
	rest  DeviceReport
	wire  float64 // bytes that were shared out
}

// count counts the packets of a frame of so many bytes on the link.
func (d *devices) count(l *ledger, wire int) {
	for _, e := range l.entries {
		client := e.flow.key.SrcAddr()
		if e.flow.dir == Down {
			client = e.flow.key.DstAddr()
		}
		share := Share{uint64(e.to - e.from), float64(wire) * float64(e.to-e.from) / float64(len(l.bytes))}
		d.of(client).add(&DeviceReport{Packets: 1, Share: share})
		d.wire += share.BytesWire
	}
}

// of returns where a device is counted.
func (d *devices) of(a netip.Addr) *DeviceReport {
	switch known := d.apart[a]; {
	case known != nil:
		return known
	case !a.IsValid():
		return &d.rest
	case d.apart == nil:
		d.apart = make(map[netip.Addr]*DeviceReport)
	case len(d.apart) == countedDevices:
		for _, light := range d.sorted()[countedDevices/2:] {
			d.rest.add(light)
			delete(d.apart, light.Address)
		}
	}
	d.apart[a] = &DeviceReport{Address: a}
	return d.apart[a]
}

// sorted returns those counted apart, most bytes first.
func (d *devices) sorted() []*DeviceReport {
	return slices.SortedFunc(maps.Values(d.apart), func(a, b *DeviceReport) int {
		return cmp.Or(cmp.Compare(b.BytesIn, a.BytesIn), a.Address.Compare(b.Address))
	})
}

// report returns a Survey's Devices, which have so many bytes on the link together.
func (d *devices) report(wire uint64, names map[netip.Addr]string) (out []DeviceReport) {
	rest := d.rest
	for _, device := range d.sorted() {
		if len(out) < MaxDevices {
			out = append(out, *device)
		} else {
			rest.add(device)
		}
	}
	if rest.Packets > 0 {
		out = append(out, rest)
	}
	for i := range out {
		out[i].Name, out[i].BytesWire = names[out[i].Address], round(out[i].BytesWire*float64(wire)/max(d.wire, 1), 2)
	}
	return out
}
