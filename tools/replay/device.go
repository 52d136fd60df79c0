package replay

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
)

// MaxDevices is how many devices a Survey lists.
const MaxDevices = 1000

// countedDevices bounds the devices that are counted separately. At the bound, the half with fewer
// bytes is evicted. An evicted device that returns starts again from zero.
const countedDevices = 1 << 14

// A DeviceReport counts what one address at the clients' end has sent and received. The bytes of a
// frame are divided among its packets by their sizes. The link's other bytes are divided in the same
// proportion.
type DeviceReport struct {
	Address netip.Addr `json:"address,omitzero"` // Address is zero in the sum of the unlisted devices.
	Name    string     `json:"name,omitempty"`   // Name is from Config.Names.
	Packets uint64     `json:"packets"`
	Share
}

func (d *DeviceReport) add(o *DeviceReport) {
	d.Packets += o.Packets
	d.BytesIn += o.BytesIn
	d.BytesWire += o.BytesWire
}

// devices counts the traffic of each device. The zero value is ready to use.
type devices struct {
	apart map[netip.Addr]*DeviceReport
	rest  DeviceReport
	wire  float64 // wire is the sum of the bytes that have been divided.
}

// count counts the packets of a frame that cost wire bytes on the link.
func (d *devices) count(l *sentLog, wire int) {
	for _, e := range l.entries {
		share := Share{uint64(e.to - e.from), float64(wire) * float64(e.to-e.from) / float64(len(l.bytes))}
		d.of(e.flow.client()).add(&DeviceReport{Packets: 1, Share: share})
		d.wire += share.BytesWire
	}
}

// of returns the counters of a device.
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

// sorted returns the devices that are counted separately, with the most bytes first.
func (d *devices) sorted() []*DeviceReport {
	return slices.SortedFunc(maps.Values(d.apart), func(a, b *DeviceReport) int {
		return cmp.Or(cmp.Compare(b.BytesIn, a.BytesIn), a.Address.Compare(b.Address))
	})
}

// report returns a Survey's Devices, scaled so that their bytes on the link add up to wire.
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
		out[i].Name = names[out[i].Address]
		out[i].BytesWire = round(out[i].BytesWire*float64(wire)/max(d.wire, 1), 2)
	}
	return out
}
