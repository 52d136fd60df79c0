package peer

import (
	"fmt"
	"io"
	"slices"

	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
)

func hasDirect(p status.PeerSummary) bool { return p.Paths != nil && p.Paths.Direct > 0 }

// addDirect adds the devices on the direct path to a table with a row for each peer, if a listed site has any.
func addDirect(t *display.Table, list *status.PeerList) {
	if !slices.ContainsFunc(list.Peers, hasDirect) {
		return
	}
	t.AddColumn("direct", func(row int) string {
		if paths := list.Peers[row].Paths; paths != nil {
			return display.Number(uint64(paths.Direct))
		}
		return "-"
	})
}

// writeDirect says why listed sites have devices on the direct path.
func writeDirect(w io.Writer, list *status.PeerList) {
	for i, shown := 0, 0; i < len(list.Peers) && shown < maxReasons; i++ {
		if p := list.Peers[i]; hasDirect(p) {
			text := fmt.Sprintf("%s: %s on the direct path: %s",
				p.Name, display.Count(uint64(p.Paths.Direct), "device"), p.Paths.DirectWhy)
			fmt.Fprintf(w, "  %s\n", display.OneLine(text))
			shown++
		}
	}
}
