//go:build linux && !slim

package engine

import (
	"sheaf/netstack/link"
	"sheaf/netstack/vhostuser"
)

// canHaveGuests returns why this build can have no [vm], or nil.
func canHaveGuests() error { return nil }

// link opens the link of a port with a NIC.
func (o *opener) link(p *VMPort) (link.Link, error) {
	switch p.Kind() {
	case KindVhostUser:
		return vhostuser.OpenNIC(vhostuser.NICConfig{Path: p.Path(), Dial: p.Dial, MAC: p.HardwareAddr(), MTU: o.mtu, Log: o.log})
	case KindStream:
		return link.OpenStream(link.Config{Path: p.Path(), Dial: p.Dial})
	case KindDgram:
		return link.OpenDgram(link.Config{Path: p.Path()})
	default: // the other kinds were refused before
		return link.OpenPasst(link.Config{Path: p.Path()})
	}
}
