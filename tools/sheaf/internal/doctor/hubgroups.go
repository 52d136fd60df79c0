package doctor

import (
	"sync"

	"sheaf/engine"
	"sheaf/engine/status"
)

// fixMissingPeerFile is for a hub that refuses a site which another hub accepts.
const fixMissingPeerFile = "copy this site's peer file or [[peer]] table from the hub in use to that hub, and reload it"

// hubGroups collects the results of a site's hubs, because the meaning of one hub's failure
// depends on the others in its group.
type hubGroups struct {
	// served has a key for each group in which a hub works. Concurrent test connections use it.
	served sync.Map
	// reports has a function for each failure, which is called after all hubs have been tested.
	reports []func()
}

func (g *hubGroups) noteWorking(p *engine.Peer) {
	if p.Group != "" {
		g.served.Store(p.Group, true)
	}
}

// isServed reports whether a hub in the peer's group works.
func (g *hubGroups) isServed(p *engine.Peer) bool {
	_, ok := g.served.Load(p.Group)
	return ok
}

func (g *hubGroups) reportFailures() {
	for _, report := range g.reports {
		report()
	}
	g.reports = nil
}

// failPeer reports that a peer cannot be used. The cause may be empty. A site that has just joined needs only
// one working hub, because the others cannot have its peer file yet.
func (d *doctor) failPeer(p *engine.Peer, why status.Cause, fix remedy, format string, args ...any) {
	if p.Group == "" {
		d.fail(subjectPeer, fix, format, args...)
		return
	}
	d.hubs.reports = append(d.hubs.reports, func() {
		isServed := d.hubs.isServed(p)
		switch {
		case isServed && why == status.CauseRefused:
			fix = plain(fixMissingPeerFile)
		case isServed && why == status.CauseKey:
			fix = plain(`correct that hub's fingerprint or endpoint, with "sheaf set" on the hubs or in this site's [[peer]] table`)
		}
		if isServed && d.hasJustJoined {
			d.warn(subjectPeer, fix, format, args...)
		} else {
			d.fail(subjectPeer, fix, format, args...)
		}
	})
}
