//go:build !slim

package netstack

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"sheaf/netstack/internal/nettest"

	"golang.org/x/sys/unix"
)

// Each side may continue to send after the other has half-closed.
func TestTLSFrontHalfClose(t *testing.T) {
	ended := make(chan bool)
	ft := kernel.newTermination(t, func(c tcpConn) {
		if b, err := io.ReadAll(c); err == nil && string(b) == "question" {
			<-ended
			_, _ = io.WriteString(c, "answer")
		}
	}, nil)
	c, _ := ft.dial(t, ft.client())
	_, _ = io.WriteString(c, "question")
	_ = c.CloseWrite()
	ended <- true
	if b, err := io.ReadAll(c); err != nil || string(b) != "answer" {
		t.Errorf("the client reads %q, %v, want answer", b, err)
	}
	waitFor(t, "the end", func() bool { return ft.tlsServer.Stats().Active == 0 })

	got := make(chan []byte, 10)
	ft = kernel.newTermination(t, func(c tcpConn) {
		_, _ = io.WriteString(c, "greeting")
		_ = c.CloseWrite()
		b, _ := io.ReadAll(c)
		got <- b
	}, nil)
	<-got
	c, raw := ft.dial(t, ft.client())
	if b, err := io.ReadAll(c); err != nil || string(b) != "greeting" {
		t.Errorf("the client reads %q, %v, want greeting", b, err)
	}
	if n, err := raw.Read(make([]byte, 1)); n != 0 || err != io.EOF {
		t.Errorf("after close_notify came %d bytes and %v, want a FIN", n, err)
	}
	_, _ = io.WriteString(c, "too late for you")
	_ = c.Close()
	if b := <-got; string(b) != "too late for you" {
		t.Errorf("the backend reads %q, want \"too late for you\"", b)
	}
}

// A FIN after a complete record is a half-close. A FIN inside a record is an error.
func TestTLSFrontFIN(t *testing.T) {
	type end struct {
		b   []byte
		err error
	}
	got := make(chan end, 10)
	ft := kernel.newTermination(t, func(c tcpConn) {
		b, err := io.ReadAll(c)
		got <- end{b, err}
	}, nil)
	<-got
	for _, tt := range []struct {
		tail string
		want error
	}{{"", nil}, {"\x17\x03\x03\x00\x20abc", unix.ECONNRESET}} {
		c, raw := ft.dial(t, ft.client())
		if _, err := io.WriteString(c, "whole"); err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(raw, tt.tail)
		_ = raw.CloseWrite()
		if e := <-got; tt.want == nil && string(e.b) != "whole" || !errors.Is(e.err, tt.want) {
			t.Errorf("%q: the server got %q, %v", tt.tail, e.b, e.err)
		}
	}
}

// A record may arrive in several segments.
func TestTLSFrontRecordInPieces(t *testing.T) {
	ft := kernel.newTermination(t, echo, nil)
	raw := kernel.dial(t, ft.addr)
	pieces := &slowly{Conn: raw}
	c := tls.Client(pieces, ft.client())
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	pieces.apart = true
	echoOnce(t, c, "a word that comes in pieces")
}

// An idle connection holds no chunk, because it waits outside crypto/tls.
func TestTLSFrontWaitsWithoutBuffer(t *testing.T) {
	ft := kernel.newTermination(t, echo, nil)
	c, _ := ft.dial(t, ft.client())
	_, _ = io.WriteString(c, "hello")
	if _, err := io.ReadFull(c, make([]byte, 5)); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the connection to wait", func() bool {
		for _, g := range nettest.Goroutines() {
			if strings.Contains(g, "StreamEnd.Receive") && strings.Contains(g, "(*conn).WaitRead") {
				return !strings.Contains(g, "(*streamConn).Read")
			}
		}
		return false
	})
}

// slowly sends byte by byte.
type slowly struct {
	net.Conn
	apart bool
}

func (s *slowly) Write(b []byte) (int, error) {
	if !s.apart {
		return s.Conn.Write(b)
	}
	for i := range b {
		if _, err := s.Conn.Write(b[i : i+1]); err != nil {
			return i, err
		}
		time.Sleep(time.Millisecond)
	}
	return len(b), nil
}

// A client that does not read slows the server down.
func TestTLSFrontBackpressure(t *testing.T) {
	inMemory(t, func(t *testing.T, h testHost) {
		stalled := make(chan int, 1)
		ft := h.newTermination(t, func(c tcpConn) {
			sent, block := 0, make([]byte, 64<<10)
			for {
				if sent > 0 { // On a slow machine, a deadline could pass before the first write.
					_ = c.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
				}
				n, err := c.Write(block)
				sent += n
				if err != nil {
					stalled <- sent
					return
				}
			}
		}, nil)
		select {
		case <-stalled: // This was the forwarder's probe.
		case <-time.After(nettest.HangGuard):
			t.Fatal("the first connection goes on")
		}
		c, _ := ft.dial(t, ft.client())
		if err := c.Handshake(); err != nil {
			t.Fatal(err)
		}
		select {
		case n := <-stalled:
			if n < 64<<10 || n > 64<<20 {
				t.Errorf("stalled after %d bytes", n)
			}
		case <-time.After(20 * time.Second):
			t.Fatal("the server is not slowed down")
		}
	})
}
