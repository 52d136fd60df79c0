package view

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestSummaryOfSplitMode(t *testing.T) {
	p := engine.PeerStatus{Name: "hub", Up: true, Sent: engine.Traffic{Bytes: 9600}}
	if text := summary(p); strings.Contains(text, "split") || strings.Contains(text, "estimated") {
		t.Errorf("in packet mode:\n%s", text)
	}
	p.Split = &status.Split{Why: "the peer has no [split] table"}
	clitest.WantWords(t, summary(p), "split mode not in use", "hub: using packet mode: the peer has no [split] table")
	p.Split = &status.Split{Active: true, Connections: 3, SplitCounters: status.SplitCounters{Opened: 5, PingsAnswered: 40, Resent: 2, Overflowed: 1}}
	clitest.WantWords(t, summary(p), "without sheaf 9.6 kB (estimated)", "split mode 3 connections, 40 pings answered locally",
		"hosts repeated 2 messages", "1 connection attempt used packet mode")
	clitest.WantWords(t, summary(p, p), "split mode 6 connections, 80 pings answered locally")
}
