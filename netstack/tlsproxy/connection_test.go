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

	"sheaf/internal/testbed/certtest"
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
			t.Errorf("the reported outcome is %v, want context.DeadlineExceeded", outcome)
		}
	})
}

// A server gets a second connection only if it shows that it will not wait for a slow client.
func TestSlowClientCausesOneConnection(t *testing.T) {
	const patience, info = 2 * time.Second, `INFO {"server_id":"a","tls_required":true}` + "\r\n"
	certificate := certtest.NewCA(t, "test").Issue(t, certtest.Leaf{Hosts: []string{"managed.test"}})
	for name, test := range map[string]struct {
		wait     time.Duration
		greeting string
		timeout  time.Duration // timeout is when the server closes a connection that has no handshake yet.
		dials    int
	}{
		"a patient server":           {20 * time.Second, "", time.Minute, 1},
		"a greeting, at the bound":   {maxUnused, info, patience, 1},
		"a greeting, past the bound": {maxUnused + 1, info, patience, 2},
		"a close before":             {patience + time.Second, "", patience, 2},
		"a close in the handshake":   {patience - 2*checkTime, "", patience, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			trusting := func(UpstreamClient) (*tls.Config, error) { return &tls.Config{InsecureSkipVerify: true}, nil }
			c, dials := connect(t, &Upstream{TLS: trusting}, func(c net.Conn, _ int) {
				defer c.Close()
				c.SetDeadline(time.Now().Add(test.timeout))
				if test.greeting != "" {
					go io.WriteString(c, test.greeting)
				}
				server := tls.Server(c, &tls.Config{SessionTicketsDisabled: true, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
					time.Sleep(100 * time.Millisecond)
					return &certificate, nil
				}})
				server.Handshake()
			})
			time.Sleep(test.wait)
			if _, err := c.Establish(t.Context(), nil); err != nil || *dials != test.dials {
				t.Errorf("%s: %v after %d dials", name, err, *dials)
			}
			time.Sleep(time.Minute)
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

// The client of another gateway is slow to finish its handshake there.
func TestOnlyAGreetingTakesAConnectionOfItsOwn(t *testing.T) {
	for delay, want := range map[time.Duration]int{0: 2, 2 * time.Second: 1} {
		synctest.Test(t, func(t *testing.T) {
			u := &Upstream{TLS: anyServer, GreetingDelay: delay, AwaitTLS: func(context.Context) (UpstreamClient, error) {
				time.Sleep(time.Second)
				return UpstreamClient{}, nil
			}}
			c, dials := connect(t, u, func(c net.Conn, _ int) { io.Copy(io.Discard, c) })
			if err := c.AwaitRemoteTLS(t.Context(), new(fakeClient)); err != nil {
				t.Fatal(err)
			}
			c.Establish(t.Context(), nil)
			if *dials != want {
				t.Errorf("with a GreetingDelay of %v, the server saw %d connections", delay, *dials)
			}
		})
	}
}
