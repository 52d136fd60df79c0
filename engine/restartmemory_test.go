//go:build linux && !slim

package engine

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"sheaf/internal/base/carryover"
)

func TestRestartWithoutMemoryForTheBacklogIsAStop(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		const connections, upload = 16, 1 << 20
		mayRead := make(chan struct{})
		got := make(chan int64, connections)
		server := serveLoopback(t, func(c net.Conn) {
			if _, err := io.CopyN(c, c, 1); err == nil {
				<-mayRead
				n, _ := io.Copy(io.Discard, c)
				got <- n
			}
		})
		_, hub, address := startSplitPair(t, server, "quic", "[split]", "[split]\n[memory]\nprocess = '32MiB'")

		var clients sync.WaitGroup
		defer clients.Wait()
		for range connections {
			c := dial(t, address)
			wantEcho(t, c, []byte("x"))
			clients.Go(func() {
				_, _ = c.Write(make([]byte, upload))
				_, _ = io.Copy(io.Discard, c)
				c.Close()
			})
		}
		eventually(t, "the backlog is too large to save", func() bool { return !hub.g.restartParts().HasRoom(hub.g.Memory()) })

		hub.cancel(&carryover.Restart{Leave: func(h *carryover.Handover) error {
			t.Error("the gateway has saved its backlog, want it to be delivered")
			h.Close()
			return nil
		}})
		time.Sleep(time.Second) // The gateway decides while the backlog is there.
		close(mayRead)
		hub.stop()
		for range connections {
			if n := <-got; n != upload {
				t.Errorf("the server has read %d bytes, want %d", n, upload)
			}
		}
	})
}
