package engine

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"sheaf/engine/packet/packettest"
	"sheaf/tunnel"
)

// Calls that are half open and that were refused are in the metrics.
func TestCallsAreShown(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s := loneWithControl(t, "off")
		for _, say := range []string{"", "GET / HTTP/1.1\r\n\r\n"} {
			conn, err := t.network.Dial("tcp", s.g.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if say != "" {
				_, _ = io.WriteString(conn, say)
				_, _ = io.ReadAll(conn)
			}
		}
		text := s.metrics(t)
		for _, want := range []string{`sheaf_half_open_calls{carrier="tls"} 1`, `sheaf_calls_total{carrier="tls",outcome="refused"} 1`, `sheaf_call_retries_total{carrier="quic"} 0`} {
			if !strings.Contains(text, want) {
				t.Errorf("no %s in the metrics:\n%s", want, text)
			}
		}
	})
}

// What the userspace stack counts is in the status and in the metrics.
func TestStackIsShown(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s := loneWithControl(t, "off")
		p := packettest.UDP("10.1.0.1", "10.9.0.1")
		s.g.path.inbound.deliver(s.g.path.peers.ByName("a"), tunnel.ClassMessages, [][]byte{p, p})
		if st := s.g.Status(); st.Stack == nil || st.Stack.Stray != 2 || st.Stack.Terminal.Active != 0 {
			t.Fatalf("status %+v", st.Stack)
		}
		text := s.metrics(t)
		for _, want := range []string{
			`sheaf_stack_lost_packets_total{reason="stray"} 2`, `sheaf_stack_lost_packets_total{reason="dropped"} 0`,
			`sheaf_connections{end="terminate"} 0`, `sheaf_connections{end="forward"} 0`, `sheaf_connections_total{end="terminate",outcome="refused"} 0`,
			`sheaf_device_joined_packets_total 0`,
			// Reservations may fill 31/32 of the default pool of 1 GiB, and count there with two thirds of their size.
			fmt.Sprintf(`sheaf_connections_memory_bytes{what="limit"} %g`, float64(1<<30)*31/32*3/2),
		} {
			if !strings.Contains(text, want) {
				t.Errorf("no %s in the metrics:\n%s", want, text)
			}
		}
	})
}
