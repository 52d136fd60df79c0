package advice

import (
	"testing"
	"time"

	"sheaf/engine/split/stream"
	"sheaf/tunnel"
)

func TestAdviceOnConfirmWindow(t *testing.T) {
	for name, c := range map[string]struct {
		clients  uint32
		gap      time.Duration
		answer   stream.Kind
		connects bool
		want     []string
	}{
		"several sensors":   {5, time.Second, stream.Reply, false, []string{"confirm_window peer"}},
		"one client":        {1, time.Second, stream.Reply, false, nil},
		"lock step":         {3, 50 * time.Millisecond, stream.Reply, false, nil},
		"request and reply": {5, time.Second, stream.Request, false, nil},
		"short connections": {5, time.Second, stream.Reply, true, nil},
		"with the window":   {5, ConfirmWindow - 100*time.Millisecond, stream.Reply, false, nil},
	} {
		s := newSite(true)
		for i := uint32(0); s.now <= 2*minPeriod; i++ {
			f := Frame{kind: stream.Request, parsed: true, client: 1 + i%c.clients, hasOthers: c.connects}
			s.frame(tunnel.Received, f)
			s.frame(tunnel.Sent, Frame{kind: c.answer, parsed: true})
			s.now += c.gap
		}
		s.advises(t, name, c.want...)
	}
}

func TestConfirmBatchAtItsBound(t *testing.T) {
	for _, clients := range []uint32{maxBatchClients, maxBatchClients + 1} {
		var m confirmModel
		for i := range clients {
			m.add(0, tunnel.Received, &Frame{client: 1 + i}, 1, 0)
		}
		m.add(minPause, tunnel.Received, &Frame{client: maxBatchClients}, 1, 0)
		if m.saved != int64(clients-1) {
			t.Errorf("%d clients save %d frames", clients, m.saved)
		}
	}
}
