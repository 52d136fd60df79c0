package admin

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/internal/status"
	"sheaf/parsers"
)

// fixedReporter reports a constant status and counts the requests for it.
type fixedReporter struct {
	status status.Gateway
	calls  int
}

func (r *fixedReporter) Status() status.Gateway { r.calls++; return r.status }
func (*fixedReporter) History() []status.Sample { return nil }
func (*fixedReporter) Ready() error             { return nil }

// Of 100 busy peers the page gets one, and viewers share a Status.
func TestViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lane status.Lane
		for i := range 100 {
			lane.Events = append(lane.Events, status.Event{Event: strings.Repeat("<", parsers.MaxKeyEvent) + fmt.Sprint(i), BytesIn: uint64(i)})
		}
		var s status.Gateway
		for i := range 100 {
			s.Peers = append(s.Peers, status.Peer{Name: fmt.Sprint(i), Up: i%10 != 7, Lanes: []status.Lane{lane, lane}, Devices: make([]status.Device, 100)})
		}
		source := &fixedReporter{status: s}
		cache := viewCache{source: source}
		for asked, want := range map[string]string{"": "7", "3": "3", "97": "97", "gone": "7"} {
			v := cache.view(asked)
			if b, _ := json.Marshal(v); len(b) > 50e3 || v.Peers[0].Name != want || len(v.Up) != 100 || len(v.Events) != viewRows || v.Events[0].BytesIn != 2*99 {
				t.Errorf("%q: peer %s, %d events, %d bytes", asked, v.Peers[0].Name, len(v.Events), len(b))
			}
			time.Sleep(snapshotLifetime / 2)
		}
		if source.calls != 2 {
			t.Errorf("%d snapshots", source.calls)
		}
	})
}
