package stack

import (
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/netstack/internal/relay"
)

// fillWindow returns a connection whose reader has no room for all that was written, once it has probed the
// closed window. gVisor does not run in virtual time.
func fillWindow(t *testing.T) (writer *conn, reader relay.Stream) {
	client, reader := newPair(t).connect(t, 1)
	writer = client.(*conn)
	if err := writer.Send(make([]byte, 1<<20)); err != nil {
		t.Fatal(err)
	}
	timeouts := &writer.ep.Stats().(*tcp.Stats).SendErrors.Timeouts
	for !writer.account.isWindowClosed() || timeouts.Value() == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	return writer, reader
}

func TestWindowProbesAreNoRetransmissions(t *testing.T) {
	writer, _ := fillWindow(t)
	if retransmits, ended := writer.Health(); retransmits || ended {
		t.Errorf("retransmits %v, ended %v", retransmits, ended)
	}
}
