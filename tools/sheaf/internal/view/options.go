// Package view renders the status of a gateway as text. The replay report shares its sections
// on cost and TLS.
package view

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
)

// A Options says how much of a status is shown, and in which order.
type Options struct {
	Top    int      // rows of a table that grows with peers, guests or devices
	Topics int      // rows of events
	Sort   string   // one of sortKeys
	Peers  []string // the only ones to show, each in full; nil for all
}

// fewPeers is up to how many peers each is told of in full without being asked for.
const fewPeers = 3

// SortKeys are what --sort takes.
var SortKeys = []string{"in", "link", "saved", "messages", "name"}

// Check tells what is wrong with the options.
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

// CheckPeers tells of a peer that was asked for and that the gateway does not have.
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
func (v *Options) SelectPeers(s *engine.Status) []engine.PeerStatus {
	return slices.DeleteFunc(slices.Clone(s.Peers), func(p engine.PeerStatus) bool {
		return len(v.Peers) > 0 && !slices.Contains(v.Peers, p.Name)
	})
}

// list joins as many names as a table has rows.
func (v *Options) list(names []string) string {
	if len(names) > v.Top {
		names = append(names[:v.Top:v.Top], OthersLabel(uint64(len(names)-v.Top), false))
	}
	return display.Escape(strings.Join(names, ", "))
}

// writeLines writes as many lines of a text as a table has rows.
func (v *Options) writeLines(w io.Writer, text string) {
	lines := slices.Collect(strings.Lines(text))
	fmt.Fprint(w, strings.Join(lines[:min(len(lines), v.Top)], ""))
	if more := len(lines) - v.Top; more > 0 {
		fmt.Fprintf(w, "  (%s more; --top shows them)\n", display.Count(uint64(more), "such line"))
	}
}

// writeAllPeers writes what is wrong with any of many peers, and the traffic of all as one.
func writeAllPeers(w io.Writer, peers []engine.PeerStatus, rates *interval, v *Options) {
	var down, lossy strings.Builder
	up := 0
	for i := range peers {
		p := &peers[i]
		if p.Up {
			up++
		} else {
			fmt.Fprintf(&down, "  %s is not up: %s\n", display.Escape(p.Name), display.Shorten(cmp.Or(display.OneLine(PeerError(p.Name, p.Error)), "not connected"), 100))
		}
		lost := map[string]uint64{"refused": p.Refused}
		for j := range p.Lanes {
			lost["dropped"] += p.Lanes[j].Dropped
		}
		if p.Refused+lost["dropped"] > 0 {
			fmt.Fprintf(&lossy, "  %s, packets: %s\n", display.Escape(p.Name), display.Counts(lost))
		}
	}
	fmt.Fprintf(w, "\nall %d peers, of which %d up; \"sheaf status PEER\" tells all about one\n", len(peers), up)
	v.writeLines(w, down.String())
	v.writeLines(w, lossy.String())
	all := sumPeers(peers)
	writeTraffic(w, all, rates)
	sent := sumLanes(all)
	if sent.parts() > 0 {
		writeParts(w, all, sent)
	}
	writeMessages(w, all, v)
	writeDevices(w, all.Devices, v)
	WriteEncrypted(w, encryptedOf(sent.events))
	writeOpaque(w, sent.events)
}

// sumPeers returns the traffic, the lanes and the devices of peers as those of one.
func sumPeers(peers []engine.PeerStatus) *engine.PeerStatus {
	var all engine.PeerStatus
	for i := range peers {
		p := &peers[i]
		all.Sent, all.Received = sumTraffic(all.Sent, p.Sent), sumTraffic(all.Received, p.Received)
		all.Lanes, all.Devices = append(all.Lanes, p.Lanes...), append(all.Devices, p.Devices...)
	}
	return &all
}
