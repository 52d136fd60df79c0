package view

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/tools/sheaf/internal/base/display"
)

// maxCrossingSites limits the sites that are named for each reason why keepalives cross.
const maxCrossingSites = 3

// writeKeepalives writes how many keepalives of the peers, whose sum is all, have stayed off the link, and why the
// others have not.
func writeKeepalives(w io.Writer, peers []status.Peer, all *status.Split) {
	k := all.Summarise(nil)
	if len(peers) == 1 {
		k = all.Summarise(peers[0].Recent)
	}
	words, hasAny := statustext.KeepalivesOf(&all.SplitCounters, k)
	if !hasAny {
		return
	}

	writeField(w, "keepalives", words.Local+" "+statustext.StayedLocal+", "+words.Crossed)
	if words.Why != "" {
		writeCrossing(w, words.Why, words.Cure)
	}
	if len(peers) == 1 {
		return
	}
	for _, c := range all.Crossings() {
		if sites := sitesWithReason(peers, c); sites != "" && c.Cure != "" {
			writeCrossing(w, "at "+sites+" lately because "+c.Why, statustext.SaveMore(c.Cure))
		}
	}
}

func writeCrossing(w io.Writer, why, cure string) {
	writeField(w, "", why)
	if cure != "" {
		writeField(w, "", "  "+cure)
	}
}

// sitesWithReason names the peers whose keepalives have lately crossed mainly for one reason, beginning with the worst.
func sitesWithReason(peers []status.Peer, c status.Crossing) string {
	var sites []*status.Peer
	for i := range peers {
		if p := &peers[i]; p.Split != nil && p.Split.Keepalives.IsRecent && p.Split.Keepalives.Reason == c.Reason {
			sites = append(sites, p)
		}
	}
	slices.SortStableFunc(sites, func(a, b *status.Peer) int { return cmp.Compare(b.Recent[c.Name()], a.Recent[c.Name()]) })

	var names []string
	for _, p := range sites[:min(len(sites), maxCrossingSites)] {
		names = append(names, p.Name)
	}
	text := strings.Join(names, ", ")
	if more := len(sites) - len(names); more > 0 {
		text += " and " + display.Count(uint64(more), "other site")
	}
	return text
}
