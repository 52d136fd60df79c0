// Package view renders the status of a gateway as text. The replay report shares its sections
// on cost and TLS.
package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
)

// Options selects how much of a status is shown, and in which order.
type Options struct {
	Verbose bool     // Verbose adds the detailed tables to the summary.
	Top     int      // Top limits the rows of peers, guests and devices.
	Topics  int      // Topics limits the rows of topics.
	Sort    string   // Sort is one of SortKeys.
	Peers   []string // Peers names the peers to show. If it is empty, all are shown.
	// Shell completes the suggested commands.
	Shell advice.Shell
}

// fewPeers is the largest number of peers whose details are shown separately by default.
const fewPeers = 3

// SortKeys lists the values of --sort.
var SortKeys = []string{"in", "link", "saved", "messages", "name"}

// Check validates the options.
func (v *Options) Check() error {
	switch {
	case v.Top < 0:
		return fmt.Errorf("--top %d: expected 0 or more rows", v.Top)
	case v.Topics < 0:
		return fmt.Errorf("--events %d: expected 0 or more rows", v.Topics)
	case !slices.Contains(SortKeys, v.Sort):
		return fmt.Errorf("--sort %q: expected %s", v.Sort, display.OrList(SortKeys))
	}
	return nil
}

// CheckPeers returns an error if the gateway does not have one of the selected peers.
func (v *Options) CheckPeers(s *engine.Status) error {
	var names []string
	for i := range s.Peers {
		names = append(names, s.Peers[i].Name)
	}
	for _, name := range v.Peers {
		if !slices.Contains(names, name) {
			return fmt.Errorf("no peer %q; the gateway has %s", name, cmp.Or(v.list(names), "none"))
		}
	}
	return nil
}

// SelectPeers returns the peers that were asked for.
func (v *Options) SelectPeers(s *engine.Status) []status.Peer {
	return slices.DeleteFunc(slices.Clone(s.Peers), func(p status.Peer) bool {
		return len(v.Peers) > 0 && !slices.Contains(v.Peers, p.Name)
	})
}

// list joins at most Top names.
func (v *Options) list(names []string) string {
	if len(names) > v.Top {
		names = append(names[:v.Top:v.Top], OthersLabel(uint64(len(names)-v.Top), false))
	}
	return display.Escape(strings.Join(names, ", "))
}
