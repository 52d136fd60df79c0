package view

import (
	"strings"
	"testing"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/recent"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestSummaryOfSplitMode(t *testing.T) {
	p := status.Peer{Name: "hub", Up: true, Sent: status.Traffic{Bytes: 9600}}
	if text := summary(p); strings.Contains(text, "split") || strings.Contains(text, "estimated") {
		t.Errorf("in packet mode:\n%s", text)
	}
	p.Split = &status.Split{Why: "the peer has no [split] table"}
	clitest.WantWords(t, summary(p), "split mode not in use")
	p.Split = &status.Split{Active: true, Connections: 3, Opened: 5, PingsAnswered: 40}
	clitest.WantWords(t, summary(p), "without sheaf 9.6 kB (estimated)", "split mode 3 connections, 40 pings answered locally")
	clitest.WantWords(t, summary(p, p), "split mode 6 connections, 80 pings answered locally")
}

func TestLongWindowsNameTheUrgentTopics(t *testing.T) {
	p := status.Peer{Name: "hub", Up: true, Split: &status.Split{Active: true, LongestWindow: 200 * time.Millisecond}}
	if text := summary(p); strings.Contains(text, "urgent") {
		t.Errorf("want no caution for a short window in:\n%s", text)
	}
	p.Split.LongestWindow++
	clitest.WantWords(t, summary(p), "also a request at QoS 0", "split.urgent")
}

func TestAdviceOnCompressionReplacesTheHintAboutPorts(t *testing.T) {
	const hint = "protocols=NAME@PORT"
	opaque := status.Lane{Events: []status.Event{{Protocol: "opaque", BytesIn: MinOpaqueBytes}}}
	p := status.Peer{Name: "hub", Up: true, Lanes: []status.Lane{opaque}}
	p.Recent = map[string]uint64{recent.OpaqueBytes: MinOpaqueBytes, recent.MessageBytes: MinOpaqueBytes}
	clitest.WantWords(t, summary(p), hint)

	p.Advice = []status.Advice{{Setting: "compression", Text: "Turn gzip off."}}
	if text := summary(p); strings.Contains(text, hint) || !strings.Contains(text, "gzip") {
		t.Errorf("want only the advice in:\n%s", text)
	}
}

func TestOnlyANoIsAWarning(t *testing.T) {
	text := summary(status.Peer{Name: "hub", Up: true, Refusals: status.Refusals{Source: 1}, Verdicts: []status.Verdict{
		{Answer: status.AnswerYes}, {Answer: status.AnswerUnknown}, {Answer: status.AnswerNo, Text: "it fails", Fix: "run", Command: "sheaf set"},
	}})
	clitest.WantWords(t, text, "warning: hub: it fails fix: run: sheaf set")
	if strings.Count(text, "warning") != 1 {
		t.Errorf("want exactly one warning in:\n%s", text)
	}
}

func TestSummaryCountsTheDevicesOnEachWay(t *testing.T) {
	site := func(why string) status.Peer {
		return status.Peer{Name: "plant", Up: true, Ways: []status.WayCount{
			{Way: status.WayAtSite, Devices: 14}, {Way: status.WayEncrypted, Devices: 1, Why: why, Cure: "renew it"},
		}}
	}
	clitest.WantWords(t, summary(site("it has expired"), site("it has expired")),
		"devices 28 decrypted at the site 2 encrypted through the tunnel, because it has expired to save more: renew it")
	var fleet []status.Peer
	for i := range maxWays {
		if text := summary(append(fleet, site(""))...); i < maxWays-1 && strings.Contains(text, "further") {
			t.Errorf("want no further ways mentioned below maxWays in:\n%s", text)
		}
		fleet = append(fleet, site(strings.Repeat("x", i+1)))
	}
	clitest.WantWords(t, summary(fleet...), "and 1 further reason")
}
