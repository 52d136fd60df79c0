package view

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"sheaf/engine/status"
	"sheaf/engine/status/statustext"
	"sheaf/tools/sheaf/internal/base/display"
)

// sumSplit adds the split connections and counters of a peer to those of a sum of peers.
func sumSplit(sum, p *status.Peer) {
	if p.Split == nil {
		return
	}
	sum.Split = cmp.Or(sum.Split, new(status.Split))
	sum.Split.Active = sum.Split.Active || p.Split.Active
	sum.Split.LongestWindow = max(sum.Split.LongestWindow, p.Split.LongestWindow)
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
		text += fmt.Sprintf(", %s sent in the hosts' place", display.Count(s.PingsSent, "ping"))
	}
	return text
}

// writeWindows says what this gateway's windows do to the messages that it sends, if they are long.
func writeWindows(w io.Writer, s *status.Split) {
	if caution := statustext.WindowCaution(s.LongestWindow); s.Active && caution != nil {
		writeField(w, "windows", strings.Join(caution, " "))
	}
}

// estimateMark returns what follows a figure of bytes without sheaf. Split mode can only estimate those.
func estimateMark(p *status.Peer) string {
	if p.Split != nil && p.Split.Opened > 0 {
		return " (estimated)"
	}
	return ""
}
