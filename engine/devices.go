package engine

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"

	"sheaf/parsers/ip"
)

const (
	maxDevices       = 2048 // that are counted apart for a peer, in less than 200 kB
	maxStatusDevices = 100  // that a PeerStatus lists
)

// devices count a peer's traffic by client: exactly, as long as there is room. Then they find
// the heavy hitters after Misra and Gries, a step a packet: the bytes of a client without a place
// are taken from the credit of one place after the other, and it gets one that has none left.
type devices struct {
	limit int // of places; 0 is maxDevices

	mu     sync.Mutex
	index  map[[16]byte]int32 // in places
	places []devicePlace
	hand   int
	all    DeviceStatus
}

type devicePlace struct {
	address                [16]byte
	packets, bytes, credit uint64
}

// count notes a packet of a client.
func (d *devices) count(client netip.Addr, length int) {
	address, n := client.As16(), uint64(length)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all.Packets++
	d.all.Bytes += n
	if i, ok := d.index[address]; ok {
		p := &d.places[i]
		p.packets, p.bytes, p.credit = p.packets+1, p.bytes+n, p.credit+n
		return
	}
	if d.index == nil {
		d.index = make(map[[16]byte]int32)
	}
	if len(d.places) < cmp.Or(d.limit, maxDevices) {
		d.index[address] = int32(len(d.places))
		d.places = append(d.places, devicePlace{address, 1, n, n})
		return
	}
	d.hand = (d.hand + 1) % len(d.places)
	p := &d.places[d.hand]
	if p.credit >= n {
		p.credit -= n
		return
	}
	delete(d.index, p.address)
	d.index[address], *p = int32(d.hand), devicePlace{address, 1, n, n}
}

// status returns those with most bytes first, and then the rest, if any.
func (d *devices) status() (list []DeviceStatus) {
	d.mu.Lock()
	places, rest := slices.Clone(d.places), d.all
	d.mu.Unlock()
	slices.SortFunc(places, func(a, b devicePlace) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), slices.Compare(a.address[:], b.address[:]))
	})
	for _, p := range places[:min(len(places), maxStatusDevices)] {
		list = append(list, DeviceStatus{Address: netip.AddrFrom16(p.address).Unmap(), Packets: p.packets, Bytes: p.bytes})
		rest.Packets -= p.packets
		rest.Bytes -= p.bytes
	}
	if rest.Packets > 0 {
		list = append(list, rest)
	}
	return list
}

// clientOf returns the end of a packet with the higher port, as ephemeral ones are (RFC 6335
// section 6); where ports do not tell, near, which is the one on this side.
func clientOf(h *ip.Header, near netip.Addr) netip.Addr {
	switch src, dst := h.Ports(); {
	case src > dst:
		return h.Src()
	case src < dst:
		return h.Dst()
	}
	return near
}
