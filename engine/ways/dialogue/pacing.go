package dialogue

import (
	"slices"
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/parsers/mqtt"
)

// This file tests a server that has closed a connection without a reply. If the client had already said goodbye, the
// server may have refused it, or may have taken its message and dropped the reply. If the server has been given only
// the login, its close is a refusal.

// hasOnlyLoggedIn reports whether the client has sent a whole login that the server must answer, and nothing else.
func (d *dialogue) hasOnlyLoggedIn() bool {
	isOpen := d.stage == asked || d.stage == presumed
	return isOpen && d.login.kind == GreetingLogin && isWholeLogin(d.login.request)
}

// isWholeLogin reports whether a request has all bytes of a login of MQTT or STOMP. No server answers only a part.
func isWholeLogin(request []byte) bool {
	if reply.ProtocolOf(request) == reply.STOMP {
		return slices.Contains(request, 0)
	}
	m, _, err := mqtt.Parse(request, 0)
	return err == nil && m.Name == mqtt.CONNECT
}

// Pace makes [Watcher.AwaitTurn] wait for up to the given time. It must be called before any bytes pass.
func (w *Watcher) Pace(limit time.Duration) { w.pace = limit }

// AwaitTurn is called before the client's next plaintext is shown to the watcher and passed on. After [Watcher.Pace],
// it holds the bytes that follow a login until the server has replied or closed. Only one goroutine may call it.
func (w *Watcher) AwaitTurn() {
	if w.pace == 0 || !w.hasOnlyLoggedIn() {
		return
	}
	timeout := time.After(w.pace)
	w.pace = 0
	for w.hasOnlyLoggedIn() {
		select {
		case <-w.changed:
		case <-timeout:
			// It was not the client that has waited.
			w.follow(func(d *dialogue, now time.Duration) { d.askedAt = now })
			return
		}
	}
}

func (w *Watcher) hasOnlyLoggedIn() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dialogue.hasOnlyLoggedIn()
}
