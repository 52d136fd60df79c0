package main

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
)

// viewOf is the default view with so many rows of events.
func viewOf(events int) *statusView { return &statusView{top: 10, events: events, sort: "in"} }

// wantWords holds that a text has these, whatever the space between words.
func wantWords(t *testing.T, text string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

// mqttPublish returns a message with a short topic.
func mqttPublish(topic string) string {
	return fmt.Sprintf("\x30%c\x00%c%sx", 3+len(topic), len(topic), topic)
}

// crowded is the status of a gateway with 1,000 guests and so many peers. Each fifth is down, and
// each has 1,000 routes and clients, and has sent 16,384 events.
func crowded(peers int) *engine.Status {
	s := &engine.Status{Guests: &engine.GuestsStatus{Ports: make([]engine.PortStatus, 1000)}}
	for i := range s.Guests.Ports {
		p := &s.Guests.Ports[i]
		p.Name, p.Counters.Passed, p.Link.Fault = fmt.Sprint("vm", i), uint64(i), "a broken ring"
	}
	for i := range uint64(peers) {
		events := []engine.EventStatus{
			{Protocol: "mqtt", Message: "PUBLISH", Rest: true, Messages: 16_284, BytesIn: 290_000},
			{Protocol: "tls", Message: "application_data", Encrypted: true, Messages: 1, BytesIn: 100_000},
		}
		devices := []engine.DeviceStatus{{Packets: 900, Bytes: 5050}}
		for j := range 100 {
			devices = append(devices, engine.DeviceStatus{Address: netip.AddrFrom4([4]byte{10, 1, 0, byte(j)}), Packets: 1, Bytes: uint64(j)})
			events = append(events, engine.EventStatus{Protocol: "mqtt", Message: "PUBLISH", Event: fmt.Sprint("t/", i, "/", j), Messages: 1, BytesIn: 100, BytesOut: float64(j)})
		}
		s.Peers = append(s.Peers, engine.PeerStatus{
			Name: fmt.Sprint("site", i), Up: i%5 > 0, Error: "no answer", Allowed: strings.Fields(strings.Repeat("::/0 ", 1000)),
			Sent: engine.Traffic{Bytes: 1000 * i, BytesWire: 100 - i}, Lanes: []engine.LaneStatus{{Events: events, Dropped: i}}, Devices: devices,
		})
	}
	return s
}

func TestCrowdedStatus(t *testing.T) {
	for _, c := range []struct {
		peers, lines int
		view         *statusView
		wants        []string
	}{
		{100, 110, viewOf(10), []string{"saved site99 up", "(90 more) 4.0 MB", "all 100 peers, of which 80 up", "site95 is not up: no answer",
			"(10 such lines more", "site99, packets: dropped 99", "mqtt PUBLISH 1,638,400", "for 25% of the traffic", "at vm999", "(990 more)",
			"of all 10.1.0.99 100 9.9 kB 1.0%", "(all others) 99,000"}},
		{100, 50, &statusView{top: 1, events: 1, sort: "link"}, []string{"saved site0 down", "(99 more)", "t/0/99"}},
		{100, 90, &statusView{top: 10, sort: "name", peers: []string{"site7"}}, []string{"site7: behind it", "::/0, (990 more)", "mqtt PUBLISH 16,384", "at vm0", "of all 10.1.0.0 1"}},
		{fewPeers, 220, viewOf(10), []string{"site2: behind it"}},
		{fewPeers + 1, 90, viewOf(10), []string{"all 4 peers"}},
	} {
		var out strings.Builder
		writeStatus(&out, crowded(c.peers), crowded(c.peers), c.view)
		wantWords(t, out.String(), c.wants...)
		if clip(out.String(), 130, c.lines) != out.String() {
			t.Errorf("%+v is more than 130 columns or %d lines:\n%s", c.view, c.lines, &out)
		}
	}
}

// A gateway counts each message by its kind, of however many events.
func TestStatusCountsAllMessages(t *testing.T) {
	p := newPair(t, echo(t))
	p.run(t)
	c := dial(t, p.local)
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	stream := []byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01c")
	for i := range 3000 {
		stream = append(stream, mqttPublish(fmt.Sprint("plant/", i))...)
	}
	if _, err := c.Write(stream); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, stream); err != nil {
		t.Fatal(err)
	}
	got := sheaf(t, nil, "status", "broker", "--top", "2", "--sort", "link", "--control", p.control)
	var kind int // more where segments were sent again
	_, row, _ := strings.Cut(got.stdout, "PUBLISH")
	if fmt.Sscan(strings.ReplaceAll(row, ",", ""), &kind); kind < 3000 || strings.Count(got.stdout, "plant/") != 2 {
		t.Errorf("%+v", got)
	}
}

func TestRanked(t *testing.T) {
	rows := []portion{{"b", "", 1, 100, 50}, {"c", "", 2, 90, 80}, {"d", "", 3, 80, 1}, {"e", "", 9, 70, 30}, {"a", "", 4, 10, 20}}
	for i, want := range []string{"bcdea", "cbead", "dbeca", "eadcb", "abcde"} {
		got := ""
		for _, r := range ranked(rows, sortKeys[i], func(p *portion) portion { return *p }) {
			got += r.name
		}
		if got != want {
			t.Errorf("by %s: %s, want %s", sortKeys[i], got, want)
		}
	}
}

func TestStatusViewRefuses(t *testing.T) {
	wantWords(t, sheaf(t, nil, "status", "--top", "-1").stderr, "--top -1: expected 0 or more")
	wantWords(t, sheaf(t, nil, "status", "--sort", "age").stderr, "expected in, link, saved, messages or name")
	v := statusView{top: 2, peers: []string{"site1", "sight2"}}
	wantWords(t, fmt.Sprint(v.missing(crowded(3))), `no peer "sight2"; the gateway has site0, site1, (1 more)`)
}
