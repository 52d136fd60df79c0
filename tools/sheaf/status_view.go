package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"sheaf/engine"
)

// A statusView says how much of a status is shown, and in which order.
type statusView struct {
	top    int      // rows of a table that grows with peers, guests or devices
	events int      // rows of events
	sort   string   // one of sortKeys
	peers  []string // the only ones to show, each in full; nil for all
}

// fewPeers is up to how many peers each is told of in full without being asked for.
const fewPeers = 3

// sortKeys are what --sort takes.
var sortKeys = []string{"in", "link", "saved", "messages", "name"}

// check tells what is wrong with the options.
func (v *statusView) check() error {
	switch {
	case v.top < 0:
		return fmt.Errorf("--top %d: expected 0 or more rows", v.top)
	case v.events < 0:
		return fmt.Errorf("--events %d: expected 0 or more rows", v.events)
	case !slices.Contains(sortKeys, v.sort):
		return fmt.Errorf("--sort %q: expected %s", v.sort, orList(sortKeys))
	}
	return nil
}

// A portion is a part of the traffic with a name.
type portion struct {
	name, detail string
	count, in    uint64  // messages or packets, and their bytes
	link         float64 // bytes
}

func (s *portion) add(o portion) { s.count, s.in, s.link = s.count+o.count, s.in+o.in, s.link+o.link }

// leading returns the first limit portions that have a name, and the others in one.
func leading(all []portion, limit int) (out []portion) {
	var rest portion
	more, untold := uint64(0), false
	for _, s := range all {
		if s.name != "" && len(out) < limit {
			out = append(out, s)
			continue
		}
		more, untold = more+1, untold || s.name == ""
		rest.add(s)
	}
	if rest.name = others(more, untold); more > 0 {
		out = append(out, rest)
	}
	return out
}

// ranked returns a copy of rows in the order of one of sortKeys: most first, and where that does not
// tell them apart by bytes in, by count, and as they were.
func ranked[T any](rows []T, key string, of func(*T) portion) []T {
	portions, order := make([]portion, len(rows)), make([]int, len(rows))
	for i := range rows {
		portions[i], order[i] = of(&rows[i]), i
	}
	slices.SortFunc(order, func(i, j int) int {
		a, b, first := &portions[i], &portions[j], 0
		switch key {
		case "link":
			first = cmp.Compare(b.link, a.link)
		case "saved":
			first = cmp.Compare(float64(b.in)-b.link, float64(a.in)-a.link)
		case "messages":
			first = cmp.Compare(b.count, a.count)
		case "name":
			first = cmp.Compare(a.name, b.name)
		}
		return cmp.Or(first, cmp.Compare(b.in, a.in), cmp.Compare(b.count, a.count), i-j)
	})
	out := make([]T, len(rows))
	for i, at := range order {
		out[i] = rows[at]
	}
	return out
}

// missing tells of a peer that was asked for and that the gateway does not have.
func (v *statusView) missing(s *engine.Status) error {
	var names []string
	for i := range s.Peers {
		names = append(names, s.Peers[i].Name)
	}
	for _, name := range v.peers {
		if !slices.Contains(names, name) {
			return fmt.Errorf("no peer %q; the gateway has %s", name, cmp.Or(v.list(names), "none"))
		}
	}
	return nil
}

// chosen returns the peers that were asked for.
func (v *statusView) chosen(s *engine.Status) []engine.PeerStatus {
	return slices.DeleteFunc(slices.Clone(s.Peers), func(p engine.PeerStatus) bool {
		return len(v.peers) > 0 && !slices.Contains(v.peers, p.Name)
	})
}

// list joins as many names as a table has rows.
func (v *statusView) list(names []string) string {
	if len(names) > v.top {
		names = append(names[:v.top:v.top], others(uint64(len(names)-v.top), false))
	}
	return printable(strings.Join(names, ", "))
}

// writeLines writes as many lines of a text as a table has rows.
func (v *statusView) writeLines(w io.Writer, text string) {
	lines := slices.Collect(strings.Lines(text))
	fmt.Fprint(w, strings.Join(lines[:min(len(lines), v.top)], ""))
	if more := len(lines) - v.top; more > 0 {
		fmt.Fprintf(w, "  (%s more; --top shows them)\n", count(uint64(more), "such line"))
	}
}

// writeTogether writes what is wrong with any of many peers, and the traffic of all as one.
func writeTogether(w io.Writer, peers []engine.PeerStatus, rates *interval, v *statusView) {
	var down, lossy strings.Builder
	up := 0
	for i := range peers {
		p := &peers[i]
		if p.Up {
			up++
		} else {
			fmt.Fprintf(&down, "  %s is not up: %s\n", printable(p.Name), shorten(cmp.Or(oneLine(reason(p.Name, p.Error)), "not connected"), 100))
		}
		lost := map[string]uint64{"refused": p.Refused}
		for j := range p.Lanes {
			lost["dropped"] += p.Lanes[j].Dropped
		}
		if p.Refused+lost["dropped"] > 0 {
			fmt.Fprintf(&lossy, "  %s, packets: %s\n", printable(p.Name), counts(lost))
		}
	}
	fmt.Fprintf(w, "\nall %d peers, of which %d up; \"sheaf status PEER\" tells all about one\n", len(peers), up)
	v.writeLines(w, down.String())
	v.writeLines(w, lossy.String())
	all := together(peers)
	writeTraffic(w, all, rates)
	sent := sumLanes(all)
	if sent.parts() > 0 {
		writeParts(w, all, sent)
	}
	writeMessages(w, all, v)
	writeDevices(w, all.Devices, v)
	writeEncrypted(w, encryptedOf(sent.events))
	writeOpaque(w, sent.events)
}

// together returns the traffic, the lanes and the devices of peers as those of one.
func together(peers []engine.PeerStatus) *engine.PeerStatus {
	var all engine.PeerStatus
	for i := range peers {
		p := &peers[i]
		all.Sent, all.Received = sum(all.Sent, p.Sent), sum(all.Received, p.Received)
		all.Lanes, all.Devices = append(all.Lanes, p.Lanes...), append(all.Devices, p.Devices...)
	}
	return &all
}
