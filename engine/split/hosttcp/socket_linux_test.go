package hosttcp

import (
	"io"
	"net"
	"runtime"
	"testing"
)

// The kernel shows a host's close although its bytes have not been read.
func TestSocketShowsACloseBehindUnreadBytes(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	host, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	s := &socketStream{socket: NewSocket(accepted.(*net.TCPConn))}
	if _, err := io.WriteString(host, "upload"); err != nil {
		t.Fatal(err)
	}
	if s.HasPeerEnded() {
		t.Error("an open connection has ended")
	}
	host.Close()
	for !s.HasPeerEnded() { // The test's timeout ends this if the FIN never shows.
		runtime.Gosched()
	}
	if got, err := io.ReadAll(accepted); string(got) != "upload" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
}
