package tlsproxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
)

// connect returns a connection to a server at the other end of pipes, and the number of dials.
func connect(t *testing.T, u *Upstream, serve func(c net.Conn, dial int)) (*Connection, *int) {
	dials := new(int)
	c := &Connection{upstream: u, timeout: 10 * time.Second, dial: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		*dials++
		go serve(far, *dials)
		return near, nil
	}}
	if err := c.open(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, dials
}

func anyServer(UpstreamClient) (*tls.Config, error) {
	return &tls.Config{ServerName: "managed.test"}, nil
}

func TestUpstreamHandshakeTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var outcome error
		c, _ := connect(t, &Upstream{TLS: anyServer, Report: func(err error) { outcome = err }}, func(net.Conn, int) {})
		c.Establish(t.Context(), nil)
		if !errors.Is(outcome, context.DeadlineExceeded) {
			t.Error(outcome)
		}
	})
}

// However long the client takes, the server gets its ClientHello soon after it has accepted.
func TestServerDoesNotWaitForSlowClient(t *testing.T) {
	for wait, want := range map[time.Duration]int{0: 1, maxUnused: 1, maxUnused + 1: 2, 2400 * time.Millisecond: 2} {
		synctest.Test(t, func(t *testing.T) {
			waited := make(chan time.Duration, 1)
			c, dials := connect(t, &Upstream{TLS: anyServer}, func(c net.Conn, _ int) {
				defer c.Close()
				start := time.Now()
				if _, err := c.Read(make([]byte, 1)); err == nil {
					waited <- time.Since(start)
				}
			})
			time.Sleep(wait)
			c.Establish(t.Context(), nil)
			if got := <-waited; got > maxUnused || *dials != want {
				t.Errorf("with a client that takes %v, the server waited %v after %d dials", wait, got, *dials)
			}
		})
	}
}

// A fakeClient records what it is sent, and always has a byte to read.
type fakeClient struct {
	relay.Stream
	got bytes.Buffer
}

func (c *fakeClient) Send(b []byte) error         { c.got.Write(b); return nil }
func (c *fakeClient) TryRead([]byte) (int, error) { return 1, nil }

func receiveAll(end relay.End) string {
	var all []byte
	for memory := budget.New(1<<30, 1<<20); ; {
		c, n, err := end.Receive(memory)
		if err != nil {
			return string(all)
		}
		all = append(all, c.Bytes[:n]...)
		memory.Put(c)
	}
}

func TestGreeting(t *testing.T) {
	const (
		info  = `INFO {"server_id":"%d","connect_urls":["192.0.2.1:4222"]}` + "\r\n"
		nonce = `INFO {"server_id":"a","nonce":"%d"}` + "\r\n"
	)
	for _, test := range []struct {
		name, server   string
		silent         time.Duration
		before, inside string // The client gets these before and after its handshake.
		dials          int
	}{
		{"handshake first", nonce, greetingDelay - 1, "", `INFO {"nonce":"2","server_id":"a"}` + "\r\nPING", 2},
		{"INFO first", info, greetingDelay + 1, `INFO {"server_id":"1","tls_required":true}` + "\r\n", "PING", 2},
		{"the nonce is of the socket in use", nonce, greetingDelay + 1, `INFO {"nonce":"2","server_id":"a","tls_required":true}` + "\r\n", "PING", 2},
		{"another protocol", "220 ready %d\r\n", time.Second, "", "220 ready 2\r\nPING", 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, dials := connect(t, new(Upstream), func(c net.Conn, dial int) {
				defer c.Close()
				fmt.Fprintf(c, test.server, dial)
				io.WriteString(c, "PING")
			})
			const roundTrip = 1200 * time.Millisecond
			time.Sleep(roundTrip)
			var client fakeClient
			stream, _ := c.Greet(t.Context(), &client)
			time.Sleep(test.silent)
			stream.TryRead(nil)
			time.Sleep(roundTrip)
			end, err := c.Establish(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			if inside := receiveAll(end); client.got.String() != test.before || inside != test.inside || *dials != test.dials {
				t.Errorf("%s: got %q and then %q after %d dials", test.name, client.got.String(), inside, *dials)
			}
		})
	}
}

// Waiting for a greeting from a server that sends none leaves its connection usable.
func TestSilentServerIsNotGreeted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dials := connect(t, new(Upstream), func(c net.Conn, _ int) {
			defer c.Close()
			io.CopyN(c, c, 1)
		})
		_, stop := c.Greet(t.Context(), new(fakeClient))
		time.Sleep(maxUnused)
		stop()
		end, _ := c.Establish(t.Context(), nil)
		end.Send([]byte("I"))
		if got := receiveAll(end); got != "I" || *dials != 1 {
			t.Errorf("got %q after %d dials", got, *dials)
		}
	})
}
