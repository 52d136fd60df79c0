package advice

import (
	"slices"
	"testing"
	"time"

	"sheaf/parsers"
	"sheaf/parsers/builtin"
)

type testFinder struct {
	*PortFinder
	now time.Duration
}

func newTestFinder() *testFinder {
	f := new(testFinder)
	f.PortFinder = NewPortFinder(builtin.Registry(), func() time.Duration { return f.now }, func() uint64 { return 0 })
	return f
}

func (f *testFinder) connect(port uint16) {
	f.Add(&parsers.Segment{Key: parsers.FlowKey{DstPort: port}, Flags: parsers.FlagSYN}, nil)
}

func (f *testFinder) send(protocol string, from, to uint16, messages int) {
	id, _ := f.registry.Lookup(protocol)
	for range messages {
		f.Add(&parsers.Segment{Key: parsers.FlowKey{SrcPort: from, DstPort: to}}, []parsers.Span{{Protocol: id}})
	}
}

func (f *testFinder) values() (all []string) {
	for _, a := range f.Advice() {
		all = append(all, a.Value)
	}
	return all
}

func TestPortFinder(t *testing.T) {
	for _, test := range []struct {
		protocol            string
		handshake, from, to uint16
		messages            int
		want                []string
	}{
		{"mqtt", 80, 40000, 11883, minMessages, []string{"mqtt@11883"}},
		{"nats", 80, 14222, 40000, minMessages, []string{"nats@14222"}},
		{"mqtt", 51883, 51883, 1025, minMessages, []string{"mqtt@51883"}},
		{"mqtt", 80, 40000, 51883, minMessages, nil},
		{"mqtt", 80, 40000, 11883, minMessages - 1, nil},
		{"tls", 443, 40000, 443, minMessages, nil},
		{"websocket", 80, 40000, 80, minMessages, nil},
		{"opaque", 80, 40000, 80, minMessages, nil},
	} {
		f := newTestFinder()
		f.connect(test.handshake)
		f.send(test.protocol, test.from, test.to, test.messages)
		if got := f.values(); !slices.Equal(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestPortFinderBounds(t *testing.T) {
	f := newTestFinder()
	for i := range uint16(maxHandshakes + 1) {
		f.connect(50000 + i)
	}
	f.send("mqtt", 40000, 50000, 100)
	f.send("mqtt", 40000, 50001, 100)
	for i := range uint16(maxSightings) {
		f.send("mqtt", 40000, 1+i, minMessages)
	}
	f.now = 2*generation - 1
	if got := f.values(); len(got) != maxSightings || got[0] != "mqtt@50001" {
		t.Errorf("got %q", got)
	}
	f.now++
	if got := f.values(); got != nil {
		t.Errorf("silent ports get the advice %q", got)
	}
}
