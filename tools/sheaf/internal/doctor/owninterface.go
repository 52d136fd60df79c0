package doctor

import (
	"slices"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/host/hostnet"
	"sheaf/tunnel"
)

// This file recognises the gateway's interface if the gateway cannot be asked, or knows it by an earlier name.

// findOwnInterface returns the TUN interface that a program holds open, and that has one of the configured addresses.
// The result is "" if there is none.
func (d *doctor) findOwnInterface(n *hostnet.Network) string {
	wanted := config.List(d.cfg.TUN.Address)
	for _, e := range n.Addresses {
		if i := n.Interface(e.Interface); slices.Contains(wanted, e.Prefix) && i != nil && i.IsTUN && faultOf(i) == "" {
			return i.Name
		}
	}
	return ""
}

// interfaceWithoutSocket returns the interface of a gateway that runs although nothing listens at its socket, or "".
// Unreachable routes have a metric that follows from the key, which distinguishes this gateway from another one.
func (d *doctor) interfaceWithoutSocket() string {
	if d.cfg == nil || d.cfg.TUN == nil {
		return ""
	}
	n, err := d.host.network()
	if err != nil {
		return ""
	}
	key, err := tunnel.LoadKey(d.cfg.Key)
	if err != nil {
		return ""
	}
	metric := int(engine.FallbackMetric(key.Fingerprint()))
	if config.Refuses(d.cfg.TUN) &&
		!slices.ContainsFunc(n.Routes, func(r hostnet.Entry) bool { return r.IsFallback && r.Metric == metric }) {
		return ""
	}
	return d.findOwnInterface(n)
}
