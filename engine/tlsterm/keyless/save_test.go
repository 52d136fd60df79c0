//go:build !slim

package keyless

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/tlsterm/keyless/keylesstest"
	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/certtest"
	"sheaf/netstack"
)

// A saveableEnd is a stream that has no state to save.
type saveableEnd struct{ *keylesstest.End }

func (saveableEnd) Parts() []carryover.Part { return []carryover.Part{} }

func (r *rig) connectSaveable() (*Conn, *keylesstest.End) {
	site, hub := keylesstest.NewStream()
	return r.NewConn(saveableEnd{site}, netip.AddrPort{}), hub
}

// saveInto saves a Conn behind a client's end that has been saved already.
func saveInto(t *testing.T, c *Conn, client *carryover.End) {
	t.Helper()
	parts := c.Parts()
	if parts == nil {
		t.Fatal("the connection has no parts, want it to be saveable")
	}
	for _, part := range slices.Backward(parts) {
		if err := part.Save(carryover.Slot{Own: new(carryover.End), Other: client}); err != nil {
			t.Fatal(err)
		}
	}
}

// A movableConn is a device's TCP connection, whose other end changes at a restart.
type movableConn struct {
	net.Conn
	from io.Reader
	to   func([]byte) error
}

func (c *movableConn) Read(b []byte) (int, error)       { return c.from.Read(b) }
func (c *movableConn) Write(b []byte) (int, error)      { return len(b), c.to(b) }
func (c *movableConn) SetWriteDeadline(time.Time) error { return nil }

// A streamReader waits for a stream's bytes.
type streamReader struct{ netstack.Stream }

func (r streamReader) Read(b []byte) (int, error) {
	for {
		n, err := r.TryRead(b)
		if !errors.Is(err, netstack.ErrWouldBlock) {
			return n, err
		}
		_ = r.WaitRead()
	}
}

func expect(t *testing.T, who string, from io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(from, got); err != nil || string(got) != want {
		t.Fatalf("%s reads %q and %v, want %q", who, got, err, want)
	}
}

// resumeAt continues a saved client's end, and returns its decrypted bytes and the device's side of its base.
func resumeAt(t *testing.T, raw *movableConn, saved *carryover.End) (netstack.Stream, *keylesstest.End) {
	t.Helper()
	base, device := keylesstest.NewStream()
	end, err := netstack.ResumeEnd(base, saved)
	if err != nil {
		t.Fatal(err)
	}
	raw.from, raw.to = streamReader{device}, device.Send
	return end.Stream, device
}

// The restart divides a record in each direction. The second session is resumed, and has a client certificate.
func TestSessionMovesToTheClientsEnd(t *testing.T) {
	own := certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{Name: "device"})
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			profile := Profile{SendsTickets: true, AsksForCertificate: true}
			_ = r.correct(&Offer{HasTLS13: version == tls.VersionTLS13}, &Answer{Profile: profile})
			cfg := &tls.Config{
				ServerName: "broker.test", InsecureSkipVerify: true, MaxVersion: version,
				Certificates: []tls.Certificate{own}, ClientSessionCache: tls.NewLRUClientSessionCache(1),
			}

			for _, resumes := range []bool{false, true} {
				c, hub := r.connectSaveable()
				if resumes {
					reply, _ := AppendAnswer(nil, &Answer{Verdict: Approved})
					hub.Answer(reply)
				} else {
					go r.approve(hub)
				}
				raw := &movableConn{from: streamReader{c}, to: c.Send}
				device := tls.Client(raw, cfg)
				if _, err := device.Write([]byte("login")); err != nil || device.ConnectionState().DidResume != resumes {
					t.Fatalf("the login returns %v, want a resumption: %v", err, resumes)
				}

				client := new(carryover.End)
				raw.to = func(b []byte) error {
					client.Unread = slices.Clone(b[7:])
					return c.Send(b[:7])
				}
				_, _ = device.Write([]byte("upstream"))
				_ = hub.Send([]byte("downstream"))
				client.Unsent = make([]byte, len("downstream"))
				_, _ = c.TryRead(client.Unsent)
				saveInto(t, c, client)

				resumed, _ := resumeAt(t, raw, client)
				expect(t, "the site", streamReader{resumed}, "upstream")
				_ = resumed.Send([]byte(" and more"))
				expect(t, "the device", device, "downstream and more")
				if client.TLS.Cutter == nil || client.TLS.Cutter.Next == 0 {
					t.Errorf("the saved cutter is %v, want it behind the broker's first byte", client.TLS.Cutter)
				}
			}
		})
	}
}

func TestTicketStillWaitsAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		_ = r.correct(&Offer{HasTLS13: true}, &Answer{Profile: Profile{SendsTickets: true}})
		c, hub := r.connectSaveable()
		go r.approve(hub)
		raw := &movableConn{from: streamReader{c}, to: c.Send}
		tickets := tls.NewLRUClientSessionCache(1)
		device := tls.Client(raw, &tls.Config{ServerName: "broker.test", InsecureSkipVerify: true, ClientSessionCache: tickets})
		_, _ = device.Write([]byte("login"))

		client := new(carryover.End)
		saveInto(t, c, client)
		resumed, base := resumeAt(t, raw, client)
		_, _ = device.Write([]byte("data"))
		expect(t, "the site", streamReader{resumed}, "data")
		synctest.Wait()
		if sent, _ := base.Received(); sent != "" {
			t.Errorf("the device gets %d bytes before the broker's, want none", len(sent))
		}

		_ = resumed.Send([]byte("reply"))
		expect(t, "the device", device, "reply")
		if _, hasTicket := tickets.Get("broker.test"); !hasTicket {
			t.Error("the device has no ticket, want it ahead of the reply")
		}
	})
}

func TestOnlyHandshakesHaveNoParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.hasClientBegun.Store(true)
		check := func(when string, c *Conn, canSave bool) {
			t.Helper()
			synctest.Wait()
			if got := c.Parts() != nil; got != canSave {
				t.Errorf("%s, the connection has parts: %v, want %v", when, got, canSave)
			}
		}

		c, _ := r.connectSaveable()
		check("before the first byte", c, true)
		_ = c.Send([]byte("plain"))
		check("without TLS", c, true)
		client := new(carryover.End)
		saveInto(t, c, client)
		if client.TLS != nil {
			t.Error("a connection without TLS saves a session")
		}

		c, _ = r.connectSaveable()
		early := c.Parts()
		_ = c.Send(clientHello()[:10])
		check("in a ClientHello", c, false)
		if err := early[0].Save(carryover.Slot{Other: client}); err != errInHandshake {
			t.Errorf("a handshake that overtakes the freezing is saved with %v, want %v", err, errInHandshake)
		}
		c.Close()

		c, hub := r.connectSaveable()
		go r.approve(hub)
		_ = tls.Client(&deviceConn{site: c}, &tls.Config{InsecureSkipVerify: true}).Handshake()
		time.Sleep(reportDelay - 1)
		check("before the report", c, false)
		time.Sleep(time.Nanosecond)
		check("after the report", c, true)
	})
}
