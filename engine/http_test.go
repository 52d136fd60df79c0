package engine

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/parsers"
)

func TestProbes(t *testing.T) {
	texts, address := userspaceTexts(t, echoServer(t), "quic")
	want := func(s *site, path string, code int) {
		t.Helper()
		resp, err := http.Get("http://" + s.g.viewers.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != code {
			t.Errorf("%s: %s", path, resp.Status)
		}
	}
	run := func(i int) *site { return start(t, fmt.Sprintf("http = %q\n%s", freePort(t), texts[i])) }
	clients := run(0)
	want(clients, "/healthz", 200)
	want(clients, "/readyz", 503)
	clients.stop()
	broker := run(1)
	want(broker, "/readyz", 200)
	clients = run(0)
	waitUp(t, clients, broker)
	want(clients, "/readyz", 200)

	echo(t, dial(t, address))
	for _, site := range []*site{clients, broker} {
		site.stop()
		s := site.g.Status()
		p := s.Peers[0]
		if len(p.Devices) != 1 || p.Devices[0].Address.String() != "10.99.0.1" || p.Heard.IsZero() || p.NotPreferred != "" {
			t.Errorf("%v, heard %v, %q", p.Devices, p.Heard, p.NotPreferred)
		}
		if plain := s.Saved.Month.Plain; plain != p.Sent.Bytes+p.Received.Bytes {
			t.Errorf("%d bytes of %+v and %+v", plain, p.Sent, p.Received)
		}
	}
}

// Of 100 busy peers the page gets one, and viewers share a Status.
func TestViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lane LaneStatus
		for i := range 100 {
			lane.Events = append(lane.Events, EventStatus{Event: strings.Repeat("<", parsers.MaxKeyEvent) + fmt.Sprint(i), BytesIn: uint64(i)})
		}
		var s Status
		for i := range 100 {
			s.Peers = append(s.Peers, PeerStatus{Name: fmt.Sprint(i), Up: i%10 != 7, Lanes: []LaneStatus{lane, lane}, Devices: make([]DeviceStatus, 100)})
		}
		made := 0
		vs := views{status: func() Status { made++; return s }}
		for asked, want := range map[string]string{"": "7", "3": "3", "97": "97", "gone": "7"} {
			v := vs.of(asked).(view)
			if b, _ := json.Marshal(v); len(b) > 50e3 || v.Peers[0].Name != want || len(v.Up) != 100 || len(v.Events) != viewRows || v.Events[0].BytesIn != 2*99 {
				t.Errorf("%q: peer %s, %d events, %d bytes", asked, v.Peers[0].Name, len(v.Events), len(b))
			}
			time.Sleep(viewLifetime / 2)
		}
		if made != 2 {
			t.Errorf("%d were made", made)
		}
	})
}
