package keyless

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/tlsterm/keyless/keylesstest"
	"sheaf/internal/base/system"
	"sheaf/internal/testbed/certtest"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
)

// A rig is a site that already has the broker's chain. The test plays the hub and the device.
type rig struct {
	*Server
	t        testing.TB
	own      tls.Certificate
	reserved int
	isFull   bool
	failure  error
}

func newRig(t testing.TB) *rig {
	r := &rig{t: t, own: certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}})}
	r.Server = NewServer(Config{Reserve: r.reserve, Failed: func(_ netip.AddrPort, err error) { r.failure = err }})
	if err := r.correct(new(Offer), &Answer{Chain: r.own.Certificate}); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *rig) reserve() (release func(), ok bool) {
	if !r.isFull {
		r.reserved++
	}
	return func() { r.reserved-- }, !r.isFull
}

func (r *rig) connect() (*Conn, *keylesstest.End) {
	site, hub := keylesstest.NewStream()
	return r.NewConn(site, netip.AddrPort{}), hub
}

// approve answers the next question as a hub does.
func (r *rig) approve(hub *keylesstest.End) {
	text, _ := hub.NextQuestion(r.t.Context())
	q, err := ParseQuestion(text)
	if err != nil {
		r.t.Error(err)
		return
	}
	signature, _ := q.ToSign.Sign(r.own.PrivateKey.(crypto.Signer))
	reply, _ := AppendAnswer(nil, &Answer{Verdict: Approved, Signature: signature})
	hub.Answer(reply)
}

// A deviceConn is a Conn as the device's TCP connection. It keeps the records that it reads.
type deviceConn struct {
	net.Conn
	site     *Conn
	received []byte
	unread   []byte // unread has been received, and is returned again.
}

func (d *deviceConn) Write(b []byte) (int, error) { return len(b), d.site.Send(b) }

func (d *deviceConn) Read(b []byte) (int, error) {
	if n := copy(b, d.unread); n > 0 {
		d.unread = d.unread[n:]
		return n, nil
	}
	for {
		n, err := d.site.TryRead(b)
		if !errors.Is(err, netstack.ErrWouldBlock) {
			d.received = append(d.received, b[:n]...)
			return n, err
		}
		_ = d.site.WaitRead()
	}
}

// establish returns a device whose handshake is complete.
func (r *rig) establish() (*tls.Conn, *deviceConn, *keylesstest.End) {
	c, hub := r.connect()
	go r.approve(hub)
	raw := &deviceConn{site: c}
	device := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12})
	if err := device.Handshake(); err != nil {
		r.t.Fatal(err)
	}
	raw.received = nil
	return device, raw, hub
}

// A device that closes with an unread ticket resets its connection, and loses the bytes that it has yet to send.
func TestTicketWaitsForTheServersFirstBytes(t *testing.T) {
	r := newRig(t)
	if err := r.correct(&Offer{HasTLS13: true}, &Answer{Profile: Profile{SendsTickets: true}}); err != nil {
		t.Fatal(err)
	}
	c, hub := r.connect()
	go r.approve(hub)
	raw := &deviceConn{site: c}
	tickets := tls.NewLRUClientSessionCache(1)
	device := tls.Client(raw, &tls.Config{ServerName: "broker.test", InsecureSkipVerify: true, ClientSessionCache: tickets})
	if _, err := device.Write([]byte("login")); err != nil {
		t.Fatal(err)
	}

	raw.received = nil
	_ = hub.Send([]byte("reply"))
	if _, err := io.ReadFull(device, make([]byte, len("reply"))); err != nil {
		t.Fatal(err)
	}
	if _, hasTicket := tickets.Get("broker.test"); !hasTicket || sizeOfLastRecord(raw.received) == len(raw.received) {
		t.Errorf("%d bytes follow the login, and the device has a ticket: %v; want the ticket and the reply",
			len(raw.received), hasTicket)
	}
}

type helloRecorder struct {
	net.Conn
	flight []byte
}

func (r *helloRecorder) Write(b []byte) (int, error) {
	r.flight = append(r.flight, b...)
	return 0, io.EOF
}

func clientHello() []byte {
	var r helloRecorder
	_ = tls.Client(&r, &tls.Config{ServerName: "broker.test", CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256}}).Handshake()
	return r.flight
}

// withoutKeyShare gives the key share of [clientHello] a group that no server knows, which calls for a HelloRetryRequest.
func withoutKeyShare(hello []byte) []byte {
	return bytes.Replace(hello, []byte("\x00\x24\x00\x1d\x00\x20"), []byte("\x00\x24\x0a\x0a\x00\x20"), 1)
}

func wantSilence(t testing.TB, c *Conn) {
	t.Helper()
	if n, err := c.TryRead(make([]byte, 1)); n > 0 {
		t.Errorf("the device has got a byte: %v", err)
	}
}

func TestDeviceGetsNothingWithoutApproval(t *testing.T) {
	hello := clientHello()
	correction, _ := AppendAnswer(nil, &Answer{Verdict: Corrected})
	unoffered, _ := AppendAnswer(nil, &Answer{Verdict: Corrected, Protocol: "h2"})
	damaged, _ := AppendAnswer(nil, &Answer{Verdict: Corrected, Chain: [][]byte{{1}}})
	for name, answers := range map[string][][]byte{
		"refused": {nil}, "declined": {{byte(Declined)}}, "malformed": {{9}}, "no answer": {},
		"endless corrections": {correction, correction, correction}, "other protocol": {unoffered}, "damaged chain": {damaged},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			c, hub := r.connect()
			go func() { _ = c.Send(hello) }()
			for _, answer := range answers {
				synctest.Wait()
				wantSilence(t, c)
				hub.Answer(answer)
			}
			synctest.Wait()
			if len(answers) == 0 {
				hub.Reset()
				synctest.Wait()
			}
			wantSilence(t, c)
			if got, questions := hub.Received(); got != string(hello) || questions != max(len(answers), 1) || r.reserved != 0 {
				t.Errorf("%s: %d of %d bytes pass after %d questions, and %d sessions are reserved", name, len(got), len(hello), questions, r.reserved)
			}
		})
	}
}

func TestSiteDoesNotAskInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		want := func(when string, hello []byte, questions int) {
			t.Helper()
			c, hub := r.connect()
			hub.Answer(nil)
			_ = c.Send(hello)
			if got, n := hub.Received(); got != string(hello) || n != questions {
				t.Errorf("%s: %d of %d bytes pass after %d questions", when, len(got), len(hello), n)
			}
			wantSilence(t, c)
		}
		want("without a key share", withoutKeyShare(clientHello()), 0)
		want("without TLS", []byte("\x10\x00"), 0)
		r.isFull = true
		want("without memory", clientHello(), 0)
		r.isFull = false
		want("at first", clientHello(), 1)
		time.Sleep(RefusalTime - time.Nanosecond)
		want("after a refusal", clientHello(), 0)
		time.Sleep(time.Nanosecond)
		want("later", clientHello(), 1)
	})
}

func TestIncompleteHelloIsBounded(t *testing.T) {
	r := newRig(t)
	c, hub := r.connect()
	start := []byte("\x16\x03\x01\x40\x00\x01\x00\xff\xff")
	_ = c.Send(append(start, make([]byte, tlsproxy.MaxFirstFlight-1-len(start))...))
	before, _ := hub.Received()
	_ = c.Send([]byte{0})
	if after, _ := hub.Received(); before != "" || len(after) != tlsproxy.MaxFirstFlight {
		t.Errorf("%d bytes pass below the bound, and %d at it", len(before), len(after))
	}
}

func TestClientCertificateIsBounded(t *testing.T) {
	const others = 1 << 10 // This is more than the rest of the handshake.
	for size, want := range map[int]error{maxHandshake - others: nil, maxHandshake + tlsproxy.MaxRecordContent: errLongHandshake} {
		r := newRig(t)
		_ = r.correct(new(Offer), &Answer{Profile: Profile{AsksForCertificate: true}})
		own := r.own
		for len(slices.Concat(own.Certificate...))+3*len(own.Certificate)+len(r.own.Leaf.Raw) < size {
			own.Certificate = append(own.Certificate, r.own.Leaf.Raw)
		}
		c, hub := r.connect()
		go r.approve(hub)
		_ = tls.Client(&slicingConn{deviceConn{site: c}}, &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own}}).Handshake()
		c.Close()
		if !errors.Is(r.failure, want) {
			t.Errorf("a chain of %d bytes gives %v, want %v", size, r.failure, want)
		}
	}
}

// A slicingConn writes as much at a time as a relay does.
type slicingConn struct{ deviceConn }

func (s *slicingConn) Write(b []byte) (int, error) {
	for part := range slices.Chunk(b, 8<<10) {
		if _, err := s.deviceConn.Write(part); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func TestStalledHandshakeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		c, hub := r.connect()
		go r.approve(hub)
		_ = c.Send(clientHello())
		time.Sleep(handshakeTimeout - time.Nanosecond)
		isEarly := hub.IsAbandoned()
		synctest.Sleep(time.Nanosecond)
		c.Close()
		if isEarly || !hub.IsAbandoned() || !errors.Is(r.failure, system.ETIMEDOUT) || r.reserved != 0 {
			t.Errorf("reset early: %v, in time: %v, with %v", isEarly, hub.IsAbandoned(), r.failure)
		}
	})
}

// The relay waits for both directions, and the gateway's stop waits for the relay.
func TestAbandonedHandshakeEndsTheReader(t *testing.T) {
	for name, abandon := range map[string]func(c *Conn, hub *keylesstest.End){
		"the device closes":       func(c *Conn, _ *keylesstest.End) { _ = c.CloseWrite() },
		"the device resets":       func(c *Conn, _ *keylesstest.End) { c.Reset() },
		"the device sends a flaw": func(c *Conn, _ *keylesstest.End) { _ = c.Send([]byte("\x63\x03\x03\x00\x01x")) },
		"the device falls silent": func(*Conn, *keylesstest.End) { time.Sleep(handshakeTimeout) },
		"the hub resets":          func(_ *Conn, hub *keylesstest.End) { hub.Reset() },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			c, hub := r.connect()
			defer c.Close()
			go r.approve(hub)
			_ = c.Send(clientHello())
			abandon(c, hub)
			synctest.Wait()
			var err error
			for err == nil {
				_, err = c.TryRead(make([]byte, 1<<10))
			}
			if !errors.Is(err, net.ErrClosed) {
				t.Errorf("%s: the reader gets %v", name, err)
			}
		})
	}
}

func TestEachMessageHasRecordsOfItsOwn(t *testing.T) {
	const overhead = 8 + 16 // AES-GCM's nonce and tag.
	r := newRig(t)
	device, raw, hub := r.establish()
	sent := "\x20\x02\x00\x00" + "\x30\x03\x00\x01t" + "\x30\x80\x05" + strings.Repeat("x", 640) + "\xd0\x00"
	_ = hub.Send([]byte(sent))
	_ = hub.CloseWrite()
	records := make([]byte, 1<<10)
	n, _ := raw.Read(records)
	raw.unread = records[:n]
	got, err := io.ReadAll(device)
	var sizes []int
	for rest := raw.received; len(rest) > 0; {
		size := int(binary.BigEndian.Uint16(rest[3:]))
		sizes, rest = append(sizes, size-overhead), rest[5+size:]
	}
	if want := []int{4, 5, 512, 131, 2, 2}; string(got) != sent || err != nil || !slices.Equal(sizes, want) {
		t.Errorf("%d bytes arrive in records of %v, want %v with the close_notify: %v", len(got), sizes, want, err)
	}
}

func TestDevicesEndOfFile(t *testing.T) {
	for name, c := range map[string]struct {
		last    string
		isClean bool
	}{"after a record": {"", true}, "inside a record": {"\x17\x03\x03\x00\x20x", false}} {
		r := newRig(t)
		device, raw, hub := r.establish()
		_, _ = io.WriteString(device, "bye")
		_ = raw.site.Send([]byte(c.last))
		err := raw.site.CloseWrite()
		_, _ = hub.TryRead(make([]byte, 9))
		_, end := hub.TryRead(make([]byte, 9))
		if got, _ := hub.Received(); got != "bye" || (err == nil) != c.isClean || (end == io.EOF) != c.isClean {
			t.Errorf("%s: the hub gets %q and %v, and the relay %v", name, got, end, err)
		}
		raw.site.Close()
		if stats := r.Stats(); stats.Opened != 1 || stats.Active != 0 || r.reserved != 0 {
			t.Errorf("%s: the counters are %+v, want one connection opened, none active and no memory reserved", name, stats)
		}
	}
}

func TestProtocolChoicesAreBounded(t *testing.T) {
	r := newRig(t)
	for i := 1; i <= maxOffers+1; i++ {
		name := strings.Repeat("p", i)
		_ = r.correct(&Offer{Protocols: []string{name}}, &Answer{Protocol: name})
		if want := (i-1)%maxOffers + 1; len(r.choices) != want {
			t.Errorf("%d of %d choices are kept, want %d", len(r.choices), i, want)
		}
	}
}

// Whatever a device sends in whatever pieces, it gets nothing from a site whose hub declines, and the hub gets all of it.
func FuzzConn(f *testing.F) {
	f.Add(clientHello(), uint8(0))
	f.Add(clientHello(), uint8(200))
	f.Add(clientHello()[:100], uint8(7))
	f.Add(append(clientHello(), "\x14\x03\x03\x00\x01\x01\x17"...), uint8(255))
	r := newRig(f)
	f.Fuzz(func(t *testing.T, sent []byte, size uint8) {
		c, hub := r.connect()
		defer c.Close()
		hub.Answer([]byte{byte(Declined)})
		for piece := range slices.Chunk(sent, int(size)+1) {
			if err := c.Send(piece); err != nil {
				t.Fatal(err)
			}
		}
		err := c.CloseWrite()
		wantSilence(t, c)
		if got, _ := hub.Received(); got != string(sent) || err != nil {
			t.Errorf("%d of %d bytes pass: %v", len(got), len(sent), err)
		}
	})
}
