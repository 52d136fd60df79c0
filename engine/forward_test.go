package engine

import (
	"bufio"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"sheaf/engine/status"
	"sheaf/internal/testbed/logtest"
)

// The server, which echoes, hears of the client and not of its gateway; and what follows the
// header is still understood.
func TestProxyBehindForward(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, address := userspaceTexts(t, echoServer(t), "quic")
		broker, clients := start(t, texts[1]), start(t, texts[0]+"proxy = true\n")
		waitUp(t, clients, broker)
		c := dial(t, address)
		_ = c.SetDeadline(time.Now().Add(hangGuard))
		r := bufio.NewReader(c)
		h, err := proxyproto.Read(r)
		if err != nil || h.SourceAddr.String() != c.LocalAddr().String() || h.DestinationAddr.String() != "10.2.0.10:1883" {
			t.Fatalf("of %v the server hears %+v, %v", c.LocalAddr(), h, err)
		}
		const connect, publish = "\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01a", "\x30\x0b\x00\x07plant/721"
		for _, m := range []string{connect, publish, publish} {
			got := make([]byte, len(m))
			_, _ = io.WriteString(c, m) // or the read fails
			if _, err := io.ReadFull(r, got); err != nil || string(got) != m {
				t.Fatalf("after the PROXY header, reading gives %q, %v, want %q", got, err, m)
			}
		}
		for deadline := time.Now().Add(hangGuard); ; time.Sleep(20 * time.Millisecond) {
			events := clients.g.Status().Peers[0].Lanes[0].Events
			if slices.ContainsFunc(events, func(e status.Event) bool { return e.Event == "plant/7" && e.Messages >= 2 }) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("events: %+v", events)
			}
		}
	})
}

func TestForwardLogsADiscardedClient(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		var log logtest.Buffer
		texts, address := userspaceTexts(t, echoServer(t), "quic")
		broker := start(t, texts[1])
		clients := startWith(t, texts[0], log.Logger(), func(*Gateway) {})
		echoAndClose(t, address, []byte("before"))
		broker.stop()
		eventually(t, "the peer is down", func() bool { return !clients.g.Status().Peers[0].Up })
		c := dial(t, address)
		_, err := io.WriteString(c, "abandoned")
		must(t, err)
		time.Sleep(time.Second)
		c.Close()
		eventually(t, "the log reports the client", func() bool { return log.Count("forward has discarded a client") == 1 })
		if log.Count("client="+c.LocalAddr().String()) != 1 {
			t.Errorf("the log does not name %v:\n%s", c.LocalAddr(), &log)
		}
	})
}
