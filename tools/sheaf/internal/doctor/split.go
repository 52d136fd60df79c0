package doctor

import (
	"slices"

	"sheaf/engine/status"
)

// checkSplit reports whether the running gateway applies the configuration's [split] table.
func (d *doctor) checkSplit() {
	if d.cfg.Split == nil {
		return
	}
	switch peers := d.running.Peers; { // A peer that has not connected yet has no report.
	case slices.ContainsFunc(peers, func(p status.Peer) bool { return p.Up && p.Split == nil }):
		d.warn(subjectSplitMode, plain("reload it if the table is new"), "the gateway does not apply its [split] table")
	case slices.ContainsFunc(peers, func(p status.Peer) bool { return p.Up && !p.Split.Off }):
		d.ok(subjectSplitMode, "the gateway applies its [split] table")
	}
}
