package statustext

import (
	"sheaf/engine/status"
	"sheaf/internal/base/quantity"
)

// StayedLocal follows [Keepalives.Local].
const StayedLocal = "stayed local"

// Keepalives has the phrases that say how many keepalives have stayed off the link, and why the others have not.
type Keepalives struct {
	Local   string // Local is a number, such as "at least 1,200".
	Crossed string // Crossed is a clause, such as "about 30 crossed".
	// Why is empty if no keepalive has crossed, and Cure if there is no remedy.
	Why, Cure string
}

// KeepalivesOf words k, which is a summary of the counters c. It reports false if there have been no keepalives.
func KeepalivesOf(c *status.SplitCounters, k status.Keepalives) (Keepalives, bool) {
	w := Keepalives{Local: quantity.Grouped(k.Local), Crossed: quantity.Grouped(k.Crossed) + " crossed"}
	if c.PingsSent+c.PingsAssumed > 0 { // The peer takes keepalives too, and only it sees them all.
		w.Local = "at least " + w.Local
	}
	if c.CrossedTLS+c.CrossedCompression > 0 {
		w.Crossed = "about " + w.Crossed
	}

	if k.Why != "" {
		w.Why = "mainly because " + k.Why
	}
	if k.IsRecent {
		w.Why = "lately " + w.Why
	}
	w.Cure = SaveMore(k.Cure)
	return w, k.Local+k.Crossed > 0
}

// SaveMore introduces a remedy. It is empty if the remedy is.
func SaveMore(cure string) string {
	if cure == "" {
		return ""
	}
	return saveMore + cure
}
