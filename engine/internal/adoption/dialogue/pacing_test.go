package dialogue

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/internal/adoption/ways"
)

func TestPacedMessageWaitsForTheReply(t *testing.T) {
	const limit, replyTime = 3 * time.Second, time.Second
	accept := func(w *Watcher) { w.ServerSent(Content, []byte(messages["CONNACK"])) }
	for name, c := range map[string]struct {
		pace   time.Duration
		first  string
		server func(*Watcher)
		wait   time.Duration
		want   ways.Outcome
	}{
		"not paced":        {0, "CONNECT", (*Watcher).ServerEnded, 0, ways.Used},
		"accepted":         {limit, "CONNECT", accept, replyTime, ways.Used},
		"closed":           {limit, "CONNECT", (*Watcher).ServerEnded, replyTime, ways.NoLogin},
		"slow server":      {limit, "CONNECT", func(*Watcher) {}, limit, ways.Used},
		"another protocol": {limit, "POST", (*Watcher).ServerEnded, 0, ways.Used},
	} {
		synctest.Test(t, func(t *testing.T) {
			outcome := make(chan ways.Outcome, 1)
			w := NewWatcher(func(o ways.Outcome) { outcome <- o })
			w.Pace(c.pace)
			w.Decrypt()
			time.AfterFunc(replyTime, func() { c.server(w) })
			began := time.Now()
			for _, record := range []string{c.first, "PUBLISH", "DISCONNECT"} {
				w.AwaitTurn()
				w.ClientSent(Content, []byte(messages[record]))
			}
			waited := time.Since(began)
			w.ClientEnded()
			if got := <-outcome; got != c.want || waited != c.wait {
				t.Errorf("%s: the outcome is %d after a wait of %v, want %d after %v", name, got, waited, c.want, c.wait)
			}
		})
	}
}
