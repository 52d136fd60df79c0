package schedule

import (
	"testing"
	"time"

	"sheaf/parsers"
)

func TestExchangeBecomesAFeed(t *testing.T) {
	const data, ack = 1 << parsers.ClassData, 1 << parsers.ClassAck
	f := Flow{sender: new(sender)}
	for _, step := range []struct {
		name    string
		at      time.Duration
		replied bool
		classes Classes
		want    bool
	}{
		{"the first payload", 0, false, data, true},
		{"just before the limit", feedAfter - 1, false, data, true},
		{"at the limit", feedAfter, false, data, false},
		{"the ACK of a late reply", time.Minute, true, 0, false},
		{"a PUBACK", time.Minute, true, ack, false},
		{"the next request, however late", time.Hour, false, data, true},
		{"the ACK of its reply", time.Hour + ms, true, 0, true},
	} {
		if step.replied {
			f.Replied()
		}
		if got := f.sender.inExchange(step.at, &Packet{Classes: step.classes}); got != step.want {
			t.Errorf("%s: in an exchange: %v", step.name, got)
		}
	}
}
