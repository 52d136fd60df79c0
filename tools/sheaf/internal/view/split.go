package view

import (
	"cmp"
	"fmt"
	"io"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/display"
)

// sumSplit adds the split connections and counters of a peer to those of a sum of peers.
func sumSplit(sum, p *engine.PeerStatus) {
	if p.Split == nil {
		return
	}
	sum.Split = cmp.Or(sum.Split, new(status.Split))
	sum.Split.Active = sum.Split.Active || p.Split.Active
	sum.Split.Connections += p.Split.Connections
	sum.Split.PacketMode += p.Split.PacketMode
	sum.Split.Add(p.Split.SplitCounters)
}

// describeSplit returns the summary's line about split mode.
func describeSplit(s *status.Split) string {
	if !s.Active && s.Opened == 0 {
		return "not in use"
	}
	text := display.Count(uint64(s.Connections), "connection")
	if s.PacketMode > 0 {
		text += fmt.Sprintf(", %s still in packet mode", display.Number(uint64(s.PacketMode)))
	}
	if s.PingsAnswered > 0 || s.PingsSent == 0 {
		text += fmt.Sprintf(", %s answered locally", display.Count(s.PingsAnswered, "ping"))
	}
	if s.PingsSent > 0 {
		text += fmt.Sprintf(", %s sent in the clients' place", display.Count(s.PingsSent, "ping"))
	}
	return text
}

// writePacketMode says how to move the connections that have stayed in packet mode, if there are any.
func writePacketMode(w io.Writer, all *engine.PeerStatus, v *Options) {
	if all.Split == nil || all.Split.PacketMode == 0 {
		return
	}
	fmt.Fprintf(w, "\n  hint: clients that connected before split mode was on stay in packet mode (%s).\n", display.Count(uint64(all.Split.PacketMode), "connection"))
	fmt.Fprintln(w, "  To make them reconnect, run:")
	writeCommands(w, []status.Command{{Line: "sudo sheaf set --reconnect"}}, v.Gateway)
}

// estimateMark returns what follows a figure of bytes without sheaf. Split mode can only estimate those.
func estimateMark(p *engine.PeerStatus) string {
	if p.Split != nil && p.Split.Opened > 0 {
		return " (estimated)"
	}
	return ""
}

func (l *warnings) addSplit(p *engine.PeerStatus) {
	s := p.Split
	if s == nil {
		return
	}
	if !s.Active && !s.Off && p.Up {
		l.addFault(p.Name+": using packet mode", s.Why)
	}
	if s.Resent+s.Abandoned > 0 {
		l.add("%s: hosts repeated %s and closed %s while they waited for a reply; confirm_window may be too long",
			p.Name, display.Count(s.Resent, "message"), display.Count(s.Abandoned, "connection"))
	}
	if s.Overflowed > 0 {
		l.add("%s: %s used packet mode for lack of memory", p.Name, display.Count(s.Overflowed, "connection attempt"))
	}
}
