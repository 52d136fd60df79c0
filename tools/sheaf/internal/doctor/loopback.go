package doctor

import (
	"context"
	"slices"

	"sheaf/engine/host/localnet"
	servertrial "sheaf/engine/routing/trial"
)

// reportLocalOnly reports whether a table's backend is on loopback and admits only local clients, and records that
// finding. Doctor's other connections come from loopback, so they would pass.
func (d *doctor) reportLocalOnly(ctx context.Context, about subject, table localnet.Table, address string) bool {
	isOther := func(b localnet.Backend) bool { return b.Table != table || b.Address != address }
	found := servertrial.FindLocalOnly(ctx, d.cfg, slices.DeleteFunc(localnet.Backends(d.cfg), isOther))
	for _, l := range found {
		say := d.warn
		if l.CutsOffSites() {
			say = d.fail
		}
		say(about, plain(l.Fix()), "%s", l.Problem())
	}
	return len(found) > 0
}
