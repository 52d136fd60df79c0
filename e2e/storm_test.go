//go:build linux

package e2e

import (
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
)

// stormArgs configures the storm role. Its MQTT clients behave like common libraries: they ping every 2 s,
// time out after 5 s, and reconnect with exponential backoff from 0.5 s to 2 s.
type stormArgs struct {
	Ways    []lab.BrokerRoute
	Clients int // Clients is the number of clients per path.
}

// stormResult is the result of the storm role. It holds the time of the latest connection for each path and
// client, or zero if the client is disconnected.
type stormResult [][]time.Time

const (
	stormPing   = 2 * time.Second
	stormAnswer = 5 * time.Second
)

func storm(a stormArgs) (*stormResult, error) {
	s := make(stormResult, len(a.Ways))
	var mu sync.Mutex
	var first sync.WaitGroup // first waits for every client's first connection.
	for i, w := range a.Ways {
		s[i] = make([]time.Time, a.Clients)
		first.Add(a.Clients)
		for n := range a.Clients {
			once := sync.OnceFunc(first.Done)
			note := func(at time.Time) {
				mu.Lock()
				s[i][n] = at
				mu.Unlock()
				if !at.IsZero() {
					once()
				}
			}
			time.AfterFunc(time.Duration(n)*time.Millisecond, func() { stormClient(w, fmt.Sprintf("storm%d-%05d", i, n), note) })
		}
	}
	first.Wait()
	lab.SignalReady()
	var back int64 // When the outage ended, in Unix nanoseconds.
	if _, err := fmt.Scanln(&back); err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(lab.HangGuard); ; time.Sleep(100 * time.Millisecond) {
		mu.Lock()
		if time.Now().After(deadline) || !slices.ContainsFunc(slices.Concat(s...), time.Unix(0, back).After) {
			return &s, nil // The lock stays held, which freezes the result.
		}
		mu.Unlock()
	}
}

// stormClient reconnects forever. It calls note with the time of each connection, and with zero when that
// ends.
func stormClient(w lab.BrokerRoute, id string, note func(time.Time)) {
	random := lab.RandomFor(id)
	for pause := stormPing / 4; ; pause = min(2*pause, stormPing) {
		dialer := lab.DialerFrom(w.From)
		dialer.Timeout = stormAnswer
		if c, err := dialer.Dial("tcp", w.Broker.String()); err == nil {
			if stormSession(c, id, func() { note(time.Now()) }) {
				pause = stormPing / 4
			}
			note(time.Time{})
			c.Close()
		}
		time.Sleep(pause/2 + lab.RandomBelow(random, pause))
	}
}

// stormSession runs an MQTT session until the broker stops answering. It reports whether the session was
// established.
func stormSession(c net.Conn, id string, up func()) bool {
	ask := func(request []byte, answer int) error {
		_ = c.SetDeadline(time.Now().Add(stormAnswer))
		if _, err := c.Write(request); err != nil {
			return err
		}
		_, err := io.ReadFull(c, make([]byte, answer))
		return err
	}
	if ask(append([]byte{0x10, byte(12 + len(id)), 0, 4, 'M', 'Q', 'T', 'T', 4, 2, 0, 0, 0, byte(len(id))}, id...), 4) != nil {
		return false
	}
	up()
	for {
		time.Sleep(stormPing)
		if ask([]byte{0xc0, 0}, 2) != nil {
			return true
		}
	}
}

// After an outage, 1,000 clients reconnect through the tunnel and another 1,000 without it. The outage spans
// several attempts, so it ends at a random point in each client's cycle. A client is then waiting for a reply
// or, if the gateway has reported the broker unreachable, for its next attempt.
func TestReconnectStorm(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	l.Tunnel(lab.TunnelOptions{Offload: true})
	a := stormArgs{Ways: l.AddBypass(), Clients: 1000}
	h := l.Clients().LAN.StartRole("storm", a)
	back := l.Blackout(30 * time.Second)
	fmt.Fprintln(h.Stdin, back.UnixNano())
	var s stormResult
	h.Finish(&s)
	var last [2]time.Duration
	for way, clients := range s {
		var took []time.Duration
		for _, at := range clients {
			if at.Before(back) {
				t.Fatalf("way %d: a client is not back, or was never away", way)
			}
			took = append(took, at.Sub(back))
		}
		q := check.NewQuantiles(took)
		last[way] = q.Max
		t.Logf("%s: back after %v", []string{"sheaf", "plain"}[way], q)
	}
	lab.ObserveTime(t, "until 1,000 clients have reconnected", last[0], last[1])
}
