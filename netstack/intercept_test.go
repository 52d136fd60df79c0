//go:build !slim

package netstack

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/testbed/certtest"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/nettest"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/tlsproxy"
)

// A pipeRequest is a client on a pipe, which stands for a stream of split mode.
type pipeRequest struct {
	stream    Stream
	isRefused bool
}

func (*pipeRequest) Addrs() (client, server netip.AddrPort) {
	return netip.AddrPortFrom(nettest.Client4, 1024), netip.AddrPortFrom(nettest.Server4, 8883)
}

func (r *pipeRequest) Accept() (Stream, error) { return r.stream, nil }
func (r *pipeRequest) Refuse(error)            { r.isRefused = true }

func TestRelayRequestRefusesForAnotherListener(t *testing.T) {
	for _, listener := range []io.Closer{nil, io.NopCloser(nil)} {
		var r pipeRequest
		RelayRequest(listener, &r, new(tlsproxy.Interception))
		if !r.isRefused {
			t.Errorf("the request for a listener of type %T was not refused", listener)
		}
	}
}

// A corkedConn collects what is written after cork, so that many records can arrive together.
type corkedConn struct {
	net.Conn
	cork *bytes.Buffer
}

func (c *corkedConn) Write(b []byte) (int, error) {
	if c.cork != nil {
		return c.cork.Write(b)
	}
	return c.Conn.Write(b)
}

// A flood is what a client or a server sends and reads before it stalls.
type flood struct {
	sizes []int // The records have these sizes in turn.
	reads int64
	start chan struct{}
}

// run sends more records than a relay can hold, and then abandons the pipe without closing it. The function secure adds TLS.
func (f *flood) run(pipe net.Conn, secure func(net.Conn) net.Conn) {
	corked := &corkedConn{Conn: pipe}
	conn := secure(corked)
	conn.Write(nil) // This performs the handshake.
	corked.cork = new(bytes.Buffer)
	for range 6 {
		for _, size := range f.sizes {
			conn.Write(make([]byte, size))
		}
	}
	<-f.start
	pipe.SetDeadline(time.Now().Add(time.Second))
	go pipe.Write(corked.cork.Bytes())
	io.CopyN(io.Discard, conn, f.reads)
}

// preallocateGoroutines runs n goroutines at once. The runtime keeps their descriptors for reuse, so the first case of a test
// does not pay for the goroutines of the test itself.
func preallocateGoroutines(n int) {
	var all sync.WaitGroup
	end := make(chan struct{})
	for range n {
		all.Go(func() { <-end })
	}
	close(end)
	all.Wait()
}

// Streams that stall in both directions are relayed until one is refused. Their real memory must stay within what
// they have reserved, whatever the sizes of their TLS records.
func TestMemoryOfStalledStreams(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	const streams, largest = 300, 16 << 10
	// callerCost is what the caller of RelayRequest keeps for a stream, beside its buffers.
	const callerCost = 8 << 10
	preallocateGoroutines(6 * streams) // A stream has two goroutines, and so has each of its floods.
	certificate := certtest.NewCA(t, "ca").Issue(t, certtest.Leaf{Hosts: []string{"broker"}})
	certificate.Certificate = append(certificate.Certificate, certificate.Certificate[0], certificate.Certificate[0])
	for name, tt := range map[string]struct {
		sessions int64
		sizes    []int
	}{
		"TLS ends at the site, largest records": {1, []int{largest}},
		"TLS ends at the site, growing records": {1, []int{15000, largest}},
		"TLS ends at the site, mixed records":   {1, []int{100, 7000, largest, 9000}},
		"TLS ends here, largest records":        {2, []int{largest}},
		"TLS ends here, growing records":        {2, []int{15000, largest}},
		"TLS ends here, mixed records":          {2, []int{100, 7000, largest, 9000}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				asServer := &tls.Config{Certificates: []tls.Certificate{certificate}, DynamicRecordSizingDisabled: true, SessionTicketsDisabled: true}
				asClient := &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true}
				cost := budget.RelayCost + tt.sessions*budget.TLSCost
				// The last stream needs room for both sessions until its handshakes are over.
				limit := (streams-1)*cost + budget.RelayCost + 2*budget.TLSCost
				// Other connections' buffers make the memory tight, so that these streams get only what they have reserved.
				others := limit / 2
				s := newTestStack(t, StackConfig{Memory: limit + others})
				s.memory.Charge(others)
				defer s.ip.PauseTCP()()
				listener, err := s.Intercept(nil, nil)
				if err != nil {
					t.Fatal(err)
				}
				flood := &flood{sizes: tt.sizes, reads: 3 * largest, start: make(chan struct{})}
				i := &tlsproxy.Interception{
					Context: t.Context(), Report: func(error) {}, ServerFailed: func(error) {}, ClientDone: func(error) {},
					Front:    NewTLSFront(TLSFrontConfig{Config: func() *tls.Config { return asServer }}),
					ToServer: func(*tls.ClientHelloInfo) *tls.Config { return asClient },
					Dial: func(context.Context) (net.Conn, error) {
						near, far := net.Pipe()
						go flood.run(far, func(c net.Conn) net.Conn { return tls.Server(c, asServer) })
						return pipeEnd{near}, nil
					},
				}
				secureDevice := func(c net.Conn) net.Conn { return tls.Client(c, asClient) }
				if tt.sessions == 1 {
					secureDevice = func(c net.Conn) net.Conn { return c }
					i.Delegate = func(_ context.Context, secure func(*tls.Config) (tls.ConnectionState, error)) (bool, error) {
						_, err := secure(asClient)
						return err == nil, err
					}
				}
				tight := budget.New(0, 0) // The pipes' own chunks are small.
				open := func() (isRelayed bool) {
					near, far := net.Pipe()
					r := &pipeRequest{stream: relay.NewSocketStream(relay.NewSocket(pipeEnd{near}), tight)}
					go RelayRequest(listener, r, i)
					synctest.Wait()
					if !r.isRefused {
						go flood.run(far, secureDevice)
						synctest.Wait()
					}
					return !r.isRefused
				}
				before, n := inUse(), 0
				for n <= streams && open() {
					n++
				}
				inUse() // The relays must not inherit the buffers that the floods have left in the pool of crypto/tls.
				close(flood.start)
				time.Sleep(2 * time.Second)
				each := (inUse() - before) / streams
				t.Logf("each stream takes %d bytes, and has reserved %d", each, cost)
				if n != streams {
					t.Errorf("%d streams were relayed, want %d", n, streams)
				}
				if each+callerCost > cost && !nettest.Race {
					t.Error("the streams take more than they have reserved")
				}
				listener.Close()
				synctest.Wait()
				if held := s.Stats().Memory.Held; held != others {
					t.Errorf("%d bytes are held without streams", held-others)
				}
			})
		})
	}
}
