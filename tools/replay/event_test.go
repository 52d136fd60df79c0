package replay

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"sheaf/engine/aggregate"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay/msglog"
)

func TestEventText(t *testing.T) {
	long := strings.Repeat("a", maxEventText-1)
	for event, want := range map[string]string{
		"":            "",
		"a/b":         "a/b",
		"größe/\x00":  "größe/\x00",
		"\xff/\xc3":   `\xff/\xc3`,
		long + "b":    long + "b",
		long + "bc":   long + "b…",
		long + "ö/c":  long + "…",
		long + "\xff": long + `\xff`,
	} {
		if got := EventText(event); got != want || !utf8.ValidString(got) {
			t.Errorf("%q became %q, want %q", event, got, want)
		}
	}
}

// TestEventsAreBounded checks that a report stays small for any number of topics, and still counts
// every message.
func TestEventsAreBounded(t *testing.T) {
	var rows []Row
	for i := range 3000 {
		for d := range Direction(2) {
			rows = append(rows, Row{Direction: d, Protocol: "mqtt", Name: "PUBLISH", Event: fmt.Sprint(i), Messages: 2, BytesIn: uint64(10000 - i), BytesFrames: 1, BytesWire: 1.5})
		}
	}
	p := protocols(rows)["mqtt"]
	if len(p.Events) != MaxEvents || p.Other.Events != 2000 || p.Other.Messages != 8000 || p.Messages != 12000 || p.MessagesUp != 6000 {
		t.Errorf("%d events, others %+v, all %+v", len(p.Events), p.Other, p.MessageCounts)
	}
	if p.Events["0"] == nil || p.Events["2999"] != nil || p.Names["PUBLISH"].BytesWire != 9000 {
		t.Error("the events with most bytes are not those listed")
	}
	if b, err := json.Marshal(p); err != nil || len(b) > 300*MaxEvents {
		t.Errorf("%d bytes of JSON, %v", len(b), err)
	}
	sum := SumRows(rows, func(r *Row) { r.Event = "" })
	if len(sum) != 2 || sum[0].Messages != 6000 || rows[0].Event == "" {
		t.Errorf("summed up to %+v", sum)
	}
}

// Each tiny message needs a link packet of its own, however few bytes it has in frames.
func TestTopicBearsTheOverheadOfItsOwnFrames(t *testing.T) {
	ticks := func(blobSize int) float64 {
		r, err := New(Config{Lane: aggregate.Config{Registry: builtin.Registry()}, Overhead: 50})
		if err != nil {
			t.Fatal(err)
		}
		n, random := 0, rand.NewChaCha8([32]byte{})
		_, _, err = r.Run(msglog.NewSynthesiser(func() (msglog.Message, error) {
			n++
			m := msglog.Message{Time: time.Unix(int64(n), 0), Topic: "tick", Payload: fmt.Append(nil, n)}
			if n%20 == 0 {
				m.Topic, m.Payload = "blob", make([]byte, blobSize)
				random.Read(m.Payload)
			}
			if n > 200 {
				return m, io.EOF
			}
			return m, nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		return r.Report("", nil).Protocols["mqtt"].Events["tick"].BytesWire
	}
	if alone, mixed := ticks(0), ticks(5000); math.Abs(mixed/alone-1) > 0.1 {
		t.Errorf("the ticks cost %.0f bytes beside empty messages, but %.0f beside large ones", alone, mixed)
	}
}
