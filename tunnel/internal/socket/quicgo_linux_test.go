package socket

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/sys/unix"

	"sheaf/tunnel/identity"
)

// A markWatcher counts the writes from which the socket cuts one control message, and those that lose more.
type markWatcher struct {
	*UDP
	marked, damaged atomic.Int32
}

func (w *markWatcher) WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (int, int, error) {
	cut, err := unix.ParseSocketControlMessage(oob[len(withoutTrafficClass(oob)):])
	switch {
	case err != nil || len(cut) > 1:
		w.damaged.Add(1)
	case len(cut) == 1:
		w.marked.Add(1)
	}
	return w.UDP.WriteMsgUDP(b, oob, to)
}

// If a release of quic-go put the segment size after the mark, the socket would cut that off too.
func TestECNMarkIsTheLastControlMessage(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	key, err := identity.GenerateKey()
	must(t, err)
	id, err := identity.New(key)
	must(t, err)

	conn, err := Host{}.ListenUDP("udp4", "127.0.0.1:0")
	must(t, err)
	watcher := &markWatcher{UDP: NewUDP(conn, UDPConfig{Meter: NewMeter()})}
	defer watcher.Close()
	transport := &quic.Transport{Conn: watcher}
	defer transport.Close()

	listener, err := transport.Listen(id.TLSConfig(nil), nil)
	must(t, err)
	client, err := transport.Dial(ctx, listener.Addr(), id.TLSConfig(nil), nil)
	must(t, err)
	server, err := listener.Accept(ctx)
	must(t, err)

	out, err := server.OpenUniStream()
	must(t, err)
	_, err = out.Write(make([]byte, 20*MaxPayload))
	must(t, err)
	must(t, out.Close())
	in, err := client.AcceptUniStream(ctx)
	must(t, err)
	_, err = io.Copy(io.Discard, in)
	must(t, err)

	if n := watcher.damaged.Load(); n > 0 {
		t.Fatalf("%d writes lost other control messages with their mark", n)
	}
	if watcher.marked.Load() == 0 {
		t.Skip("needs a kernel on which quic-go uses ECN")
	}
}
