package view

import (
	"fmt"
	"io"

	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/engine/status/waycount"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
)

// maxWays limits the lines about the ways of a whole fleet, whose sites can each give another reason.
const maxWays = 8

// writeWays writes how many devices of the peers take each way to the adopted servers, with the reason and the cure.
func writeWays(w io.Writer, peers []status.Peer, shell advice.Shell) {
	var all []status.WayCount
	for i := range peers {
		all = append(all, peers[i].Ways...)
	}
	all = waycount.Sum(all)
	label := "devices"
	for _, c := range all[:min(len(all), maxWays)] {
		writeField(w, label, display.Number(uint64(c.Devices))+" "+statustext.Way(c))
		if cure := statustext.Cure(c); !cure.IsEmpty() {
			writeField(w, "", "  "+shell.Text(cure))
		}
		label = ""
	}
	if more := len(all) - maxWays; more > 0 {
		writeField(w, "", fmt.Sprintf("and %s; name a site to see only its own",
			display.Count(uint64(more), "further reason")))
	}
}
