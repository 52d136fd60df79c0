//go:build linux && !slim

package vm

import (
	"sheaf/engine/config"
	"sheaf/netstack/link"
	"sheaf/netstack/vhostuser"
)

// Supported returns an error if this build cannot connect virtual machines.
func Supported() error { return nil }

// link opens the link of a port with a NIC.
func (o *opener) link(p *config.VMPort) (link.Link, error) {
	switch p.Kind() {
	case config.KindVhostUser:
		return vhostuser.OpenNIC(vhostuser.NICConfig{
			Path: p.Path(),
			Dial: p.Dial,
			MAC:  p.HardwareAddr(),
			MTU:  o.mtu,
			Log:  o.Log,
		})
	case config.KindStream:
		return link.OpenStream(link.Config{Path: p.Path(), Dial: p.Dial})
	case config.KindDgram:
		return link.OpenDgram(link.Config{Path: p.Path()})
	default: // Validation has rejected all other kinds.
		return link.OpenPasst(link.Config{Path: p.Path()})
	}
}
