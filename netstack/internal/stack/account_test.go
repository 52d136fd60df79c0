package stack

import (
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/budget"
)

// Memory can become short while a SYN waits for its server, which may then be the first to send.
func TestFirstBytesWidenTheWindowOnlyIfThereIsMemory(t *testing.T) {
	for limit, isShort := range map[int64]bool{1 << 40: false, budget.ConnectionCost: true} {
		s := newServer(t, func(r *Request) {
			r.listener.stack.memory.SetLimit(limit)
			if c, err := r.Accept(); err == nil {
				c.Send([]byte("x"))
			}
		})
		clients := newLingeringStack(t)
		go carry(clients, s)
		go clients.Dial(t.Context(), client4, server4)
		inHandshake, withData := firstWindows(t, s, clients)
		if isWidened := withData > inHandshake; isWidened == isShort {
			t.Errorf("with a limit of %d bytes, the windows are %d and then %d", limit, inHandshake, withData)
		}
	}
}

// firstWindows passes a server's packets to its client. It returns the windows of the SYN-ACK and of the first data.
func firstWindows(t *testing.T, server, client *Stack) (inHandshake, withData int) {
	scale := 0
	for bufs, sizes := [][]byte{make([]byte, 1500)}, []int{0}; ; client.Input([][]byte{bufs[0][:sizes[0]]}) {
		if _, err := server.Read(bufs, sizes); err != nil {
			t.Fatal(err)
		}
		segment := header.TCP(header.IPv4(bufs[0]).Payload())
		if segment.Flags().Contains(header.TCPFlagSyn) {
			inHandshake, scale = int(segment.WindowSize()), max(0, header.ParseSynOptions(segment.Options(), true).WS)
		}
		if len(segment.Payload()) > 0 {
			return inHandshake, int(segment.WindowSize()) << scale
		}
	}
}
