package monitor

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/status"
	"sheaf/parsers/ip"
)

const (
	maxDevices       = 2048 // This many clients per peer are counted, in less than 200 kB.
	maxStatusDevices = 100  // This many are reported.
)

// Devices counts a peer's traffic by client. The counts are exact until the table is full. After that
// it keeps the heaviest clients, using a variant of the Misra-Gries algorithm: each packet of an
// unlisted client is charged to the next slot in turn, and takes over a slot that has no credit left.
type Devices struct {
	limit int // limit is the number of slots. Zero means maxDevices.

	mu    sync.Mutex
	index map[[16]byte]int32 // The values index slots.
	slots []deviceSlot
	hand  int
	all   status.Device
}

type deviceSlot struct {
	address                [16]byte
	packets, bytes, credit uint64
}

// Count adds one packet of a client.
func (d *Devices) Count(client netip.Addr, length int) {
	address, n := client.As16(), uint64(length)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all.Packets++
	d.all.Bytes += n
	if i, ok := d.index[address]; ok {
		p := &d.slots[i]
		p.packets, p.bytes, p.credit = p.packets+1, p.bytes+n, p.credit+n
		return
	}
	if d.index == nil {
		d.index = make(map[[16]byte]int32)
	}
	if len(d.slots) < cmp.Or(d.limit, maxDevices) {
		d.index[address] = int32(len(d.slots))
		d.slots = append(d.slots, deviceSlot{address, 1, n, n})
		return
	}
	d.hand = (d.hand + 1) % len(d.slots)
	p := &d.slots[d.hand]
	if p.credit >= n {
		p.credit -= n
		return
	}
	delete(d.index, p.address)
	d.index[address], *p = int32(d.hand), deviceSlot{address, 1, n, n}
}

// Status lists the clients with the most bytes, followed by one row for all others.
func (d *Devices) Status() (list []status.Device) {
	d.mu.Lock()
	slots, rest := slices.Clone(d.slots), d.all
	d.mu.Unlock()
	slices.SortFunc(slots, func(a, b deviceSlot) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), slices.Compare(a.address[:], b.address[:]))
	})
	for _, p := range slots[:min(len(slots), maxStatusDevices)] {
		list = append(list, status.Device{Address: netip.AddrFrom16(p.address).Unmap(), Packets: p.packets, Bytes: p.bytes})
		rest.Packets -= p.packets
		rest.Bytes -= p.bytes
	}
	if rest.Packets > 0 {
		list = append(list, rest)
	}
	return list
}

// ClientOf guesses which address is the client: the one with the higher port, because ephemeral ports
// are high (RFC 6335 section 6). If the ports do not decide, it returns near.
func ClientOf(h *ip.Header, near netip.Addr) netip.Addr {
	switch src, dst := h.Ports(); {
	case src > dst:
		return h.Src()
	case src < dst:
		return h.Dst()
	}
	return near
}
