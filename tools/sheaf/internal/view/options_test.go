package view

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

// optionsWithTopics is the default view with so many rows of events.
func optionsWithTopics(events int) *Options {
	return &Options{Verbose: true, Top: 10, Topics: events, Sort: "in"}
}

// crowded is the status of a gateway with 1,000 guests and so many peers. Each fifth is down, and
// each has 1,000 routes and clients, and has sent 16,384 events.
func crowded(peers int) *engine.Status {
	s := &engine.Status{Guests: &status.Guests{Ports: make([]status.Port, 1000)}}
	for i := range s.Guests.Ports {
		p := &s.Guests.Ports[i]
		p.Name, p.Counters.Passed, p.Link.Fault = fmt.Sprint("vm", i), uint64(i), "a broken ring"
	}
	for i := range uint64(peers) {
		events := []status.Event{
			{Protocol: "mqtt", Message: "PUBLISH", Rest: true, Messages: 16_284, BytesIn: 290_000},
			{Protocol: "tls", Message: "application_data", Encrypted: true, Messages: 1, BytesIn: 100_000},
		}
		devices := []status.Device{{Packets: 900, Bytes: 5050}}
		for j := range 100 {
			devices = append(devices, status.Device{Address: netip.AddrFrom4([4]byte{10, 1, 0, byte(j)}), Packets: 1, Bytes: uint64(j), BytesSent: uint64(j)})
			events = append(events, status.Event{Protocol: "mqtt", Message: "PUBLISH", Event: fmt.Sprint("t/", i, "/", j), Messages: 1, BytesIn: 100, BytesLink: float64(j)})
		}
		s.Peers = append(s.Peers, status.Peer{
			Name: fmt.Sprint("site", i), Up: i%5 > 0, Error: "no answer", Allowed: strings.Fields(strings.Repeat("::/0 ", 1000)),
			Sent: status.Traffic{Bytes: 1000 * i, BytesWire: 100 - i}, Lanes: []status.Lane{{Events: events, Dropped: i}}, Devices: devices,
			Verdicts: []status.Verdict{{Answer: status.AnswerNo, Text: fmt.Sprint(i, " packets dropped")}}[:min(i, 1)],
		})
	}
	return s
}

func TestCrowdedStatus(t *testing.T) {
	for _, c := range []struct {
		peers, lines int
		view         *Options
		wants        []string
	}{
		{100, 60, &Options{Top: 10}, []string{"peers 80 of 100 up", "guests 0 of 1000 up"}},
		{100, 116, optionsWithTopics(10), []string{"ratio site99 up", "(90 more) 4.0 MB", "peers 80 of 100 up", "site95 is not up: no answer",
			"10 more not shown", "site99: 99 packets dropped", "mqtt PUBLISH 1,638,400", "hint: 25% of the traffic", "socket vm999", "(990 more)",
			"share 10.1.0.99 100 9.9 kB 9.9 kB 0 B 1.0%", "(all others) 99,000"}},
		{100, 56, &Options{Verbose: true, Top: 1, Topics: 1, Sort: "link"}, []string{"ratio site0 down", "(99 more)", "t/0/99"}},
		{100, 90, &Options{Verbose: true, Top: 10, Sort: "name", Peers: []string{"site7"}}, []string{"site7: subnets", "::/0, (990 more)", "mqtt PUBLISH 16,384", "socket vm0", "share 10.1.0.0 1"}},
		{fewPeers, 220, optionsWithTopics(10), []string{"site2: subnets"}},
		{fewPeers + 1, 90, optionsWithTopics(10), []string{"all 4 peers"}},
	} {
		var out strings.Builder
		WriteStatus(&out, crowded(c.peers), crowded(c.peers), c.view)
		clitest.WantWords(t, out.String(), c.wants...)
		if strings.Count(out.String(), "\n") >= c.lines || regexp.MustCompile(`.{131}`).MatchString(out.String()) {
			t.Errorf("%+v is more than 130 columns or %d lines:\n%s", c.view, c.lines, &out)
		}
	}
}

func TestRanked(t *testing.T) {
	rows := []Portion{{"b", "", 1, 100, 50}, {"c", "", 2, 90, 80}, {"d", "", 3, 80, 1}, {"e", "", 9, 70, 30}, {"a", "", 4, 10, 20}}
	for i, want := range []string{"bcdea", "cbead", "dbeca", "eadcb", "abcde"} {
		got := ""
		for _, r := range ranked(rows, SortKeys[i], func(p *Portion) Portion { return *p }) {
			got += r.Name
		}
		if got != want {
			t.Errorf("by %s: %s, want %s", SortKeys[i], got, want)
		}
	}
}

func TestUnknownPeer(t *testing.T) {
	v := Options{Top: 2, Peers: []string{"site1", "sight2"}}
	clitest.WantWords(t, fmt.Sprint(v.CheckPeers(crowded(3))), `no peer "sight2"; the gateway has site0, site1, (1 more)`)
}
