package status

import (
	"fmt"
	"testing"
)

// TestHeaviest holds that what a status does not list it sums up, for each kind.
func TestTopEvents(t *testing.T) {
	const many = 3 * MaxEvents
	events := []Event{
		{Protocol: "mqtt", Message: "PUBLISH", Rest: true, Messages: 1000, BytesIn: 1 << 30},
		{Protocol: "mqtt", Message: "PINGREQ", Messages: 5, BytesIn: 1},
	}
	sum := uint64(1000 + 5)
	for i := range many {
		events = append(events, Event{Protocol: "mqtt", Message: []string{"PUBLISH", "SUBSCRIBE"}[i%2], Event: fmt.Sprint(i), Messages: 2, BytesIn: uint64(100 + i)})
		sum += 2
	}
	got := TopEvents(events)
	if len(got) != MaxEvents+3 { // PINGREQ, and the rest of two kinds
		t.Errorf("%d rows", len(got))
	}
	rest := 0
	for _, e := range got {
		sum -= e.Messages
		switch {
		case e.Rest:
			rest++
		case e.Event != "" && e.BytesIn < 100+many-MaxEvents:
			t.Errorf("%+v is listed", e)
		}
	}
	if sum != 0 || rest != 2 {
		t.Errorf("%d messages too few, %d rows of the rest", sum, rest)
	}
}

// An event that is light in bytes is listed where it leads otherwise.
func TestHeaviestByEachWeight(t *testing.T) {
	events := []Event{
		{Event: "dear", Messages: 1, BytesIn: 900, BytesOut: 900},
		{Event: "saving", Messages: 1, BytesIn: 800, BytesOut: 1},
		{Event: "chatty", Messages: 9, BytesIn: 700, BytesOut: 400},
	}
	for i := range 1 << 14 {
		events = append(events, Event{Event: fmt.Sprint(i), Messages: 2, BytesIn: 1000, BytesOut: 500})
	}
	var got []string
	for _, e := range TopEvents(events)[MaxEvents:] {
		got = append(got, fmt.Sprint(e.Event, e.Messages))
	}
	if want := fmt.Sprintf("[%d dear1 saving1 chatty9]", 2*(1<<14-MaxEvents)); fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}
