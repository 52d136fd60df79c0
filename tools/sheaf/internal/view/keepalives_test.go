package view

import (
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

// siteWithPayloads returns a site at which 100 pings have crossed for their payload, so many of them lately.
func siteWithPayloads(name string, lately uint64) status.Peer {
	p := status.Peer{Name: name, Up: true, Recent: map[string]uint64{"crossed_payload": lately}}
	p.Split = &status.Split{Active: true, PingsAnswered: 3, PingsAssumed: 7, CrossedPayload: 100, CrossedFirst: 2}
	p.Split.Keepalives = p.Split.Summarise(p.Recent)
	return p
}

func TestSummarySaysWhyKeepalivesCross(t *testing.T) {
	const why, cure = "because the pings have a payload that a program may read", " to save more: if no program reads the payload"
	clitest.WantWords(t, summary(siteWithPayloads("a", 5)), "keepalives at least 10 stayed local, 102 crossed lately mainly "+why+cure)

	cured := summary(siteWithPayloads("a", 0))
	clitest.WantWords(t, cured, "102 crossed mainly "+why)
	if strings.Contains(cured, "to save more") {
		t.Errorf("want no remedy once the pings have stopped crossing in:\n%s", cured)
	}

	fleet := []status.Peer{siteWithPayloads("a", 0), siteWithPayloads("b", 1), siteWithPayloads("c", 3), siteWithPayloads("d", 2)}
	clitest.WantWords(t, summary(fleet...), "at least 40 stayed local, 408 crossed", "at c, d, b lately "+why+cure)
	clitest.WantWords(t, summary(append(fleet, siteWithPayloads("e", 9))...), "at e, c, d and 1 other site lately "+why)

	clitest.WantWords(t, summary(status.Peer{Name: "a", Split: &status.Split{PingsAnswered: 3}}), "keepalives 3 stayed local, 0 crossed")
	clitest.WantWords(t, summary(status.Peer{Name: "a", Split: &status.Split{CrossedTLS: 3}}), "keepalives 0 stayed local, about 3 crossed")
	clitest.WantWords(t, summary(status.Peer{Name: "a", Split: &status.Split{PingsSent: 9, CrossedFirst: 3}}), "keepalives at least 0 stayed local")
	if text := summary(status.Peer{Name: "a", Split: &status.Split{Active: true}}); strings.Contains(text, "keepalives") {
		t.Errorf("want no line without keepalives in:\n%s", text)
	}
}
