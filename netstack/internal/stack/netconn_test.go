package stack

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"sheaf/internal/base/system"
)

func newNetConns(t *testing.T) (client, server *netConn) {
	p := newPair(t)
	c, err := p.clients.DialConn(t.Context(), netip.MustParseAddrPort("10.1.0.1:40000"), netip.MustParseAddrPort("10.2.0.1:8883"))
	if err != nil {
		t.Fatal(err)
	}
	return c.(*netConn), &netConn{conn: (<-p.accepted).(*conn)}
}

func TestNetConnKeepsItsBytesAcrossWaitsAndDeadlines(t *testing.T) {
	client, server := newNetConns(t)
	go client.SetReadDeadline(time.Now().Add(time.Millisecond))
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a new deadline ends the read with %v", err)
	}
	client.SetReadDeadline(time.Time{})
	_, _ = io.WriteString(server, "hello")
	server.Close()
	client.WaitRead()
	client.WaitRead()
	if got, err := io.ReadAll(client); string(got) != "hello" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestClosingANetConnInterruptsItsCalls(t *testing.T) {
	client, server := newNetConns(t)
	read, written := make(chan error), make(chan error)
	go func() {
		_, err := client.Read(make([]byte, 1))
		read <- err
	}()
	go func() {
		var err error
		for err == nil {
			_, err = client.Write(make([]byte, backlog))
		}
		written <- err
	}()
	server.WaitRead()
	client.Close()
	<-written
	if err := <-read; !errors.Is(err, net.ErrClosed) {
		t.Errorf("the read ends with %v", err)
	}
}

func TestNetConnWithoutLingerResets(t *testing.T) {
	client, server := newNetConns(t)
	client.SetLinger(0)
	client.Close()
	server.WaitRead()
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, system.ECONNRESET) {
		t.Errorf("the server gets %v", err)
	}
}
