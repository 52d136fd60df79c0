package tlsterm

import (
	"maps"
	"sync"

	"sheaf/engine/status"
	"sheaf/engine/ways"
)

// maxReasons limits the reasons that are counted separately, because some reasons quote the certificate.
// Further reasons are counted as otherReason.
const (
	maxReasons  = 32
	otherReason = "of another cause"
)

// outcomes counts the connections to an adopted server by where their TLS was terminated.
// It is safe for concurrent use.
type outcomes struct {
	mu               sync.Mutex
	atSites          uint64
	atHub, encrypted map[string]uint64
}

// add counts a connection. The reason is nil for the cheapest way.
func (o *outcomes) add(d *Device, way ways.Way, why error) {
	switch way {
	case ways.AtSite:
		d.Site.setCrossing("")
		o.mu.Lock()
		o.atSites++
		o.mu.Unlock()
	case ways.AtHub:
		d.Site.setCrossing(AtHub(why))
		o.count(&o.atHub, why)
	default:
		d.Site.setCrossing("stays encrypted, because " + why.Error())
		o.count(&o.encrypted, why)
	}
}

// AtHub says that the hub terminates the TLS, and why, in the form of [Site.Crossing].
func AtHub(why error) string { return "ends at the hub, because " + why.Error() }

func (o *outcomes) count(byReason *map[string]uint64, why error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if *byReason == nil {
		*byReason = map[string]uint64{}
	}
	reason := why.Error()
	if (*byReason)[reason] == 0 && len(*byReason) >= maxReasons {
		reason = otherReason
	}
	(*byReason)[reason]++
}

func (o *outcomes) report(out *status.AdoptedServer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	out.TLSAtSites = o.atSites
	out.TLSAtHub = maps.Clone(o.atHub)
	out.TLSEncrypted = maps.Clone(o.encrypted)
}
