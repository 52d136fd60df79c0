package dialogue

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/ways"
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

// A small library may write each field of its login in a TLS record of its own.
func TestPacingNeverHoldsAPartOfTheLogin(t *testing.T) {
	const limit = 3 * time.Second
	for _, login := range []string{messages["CONNECT"], "CONNECT\naccept-version:1.2\n\n\x00"} {
		synctest.Test(t, func(t *testing.T) {
			w := NewWatcher(func(ways.Outcome) {})
			w.Pace(limit)
			w.Decrypt()
			began := time.Now()
			for i := range len(login) {
				w.AwaitTurn()
				w.ClientSent(Content, []byte{login[i]})
			}
			if waited := time.Since(began); waited != 0 {
				t.Errorf("the login %q has been held for %v, want no wait", login, waited)
			}

			began = time.Now()
			w.AwaitTurn()
			if waited := time.Since(began); waited != limit {
				t.Errorf("the message after %q has been held for %v, want %v", login, waited, limit)
			}
		})
	}
}
