//go:build linux

package tls

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/pubsub"
)

// resumeArgs configures the resume role. Its MQTT clients connect once over TLS 1.3 to obtain a session ticket.
// On the test's signal, they repeatedly reconnect, subscribe and disconnect.
type resumeArgs struct {
	Broker  netip.AddrPort
	First   netip.Addr
	Clients int
	Times   int // Times is the number of reconnections per client.
	TLS     *lab.Credentials
}

// resumeResult is the result of the resume role.
type resumeResult struct {
	Resumed int // Resumed counts the connections that resumed a session.
	Took    check.Quantiles
}

// A resumingClient is one client, and the ticket that it has.
type resumingClient struct {
	pubsub.Caller
	resumed bool // resumed is set if the last connection resumed a session.
}

// visit connects, subscribes and leaves.
func (v *resumingClient) visit() error {
	o := mqttclient.Options("tcp://"+v.Broker.String(), func(context.Context, string, string) (net.Conn, error) {
		conn, err := v.Connect()
		if err == nil {
			v.resumed = conn.(*tls.Conn).ConnectionState().DidResume
		}
		return conn, err
	}, v.Name)
	c, err := mqttclient.Connect(o)
	if err != nil {
		return err
	}
	defer c.Disconnect(0)
	return mqttclient.Wait(c.Subscribe("plant/line-3/orders", 1, nil), lab.HangGuard)
}

func resumeMany(a resumeArgs) (*resumeResult, error) {
	visitors := make([]*resumingClient, a.Clients)
	if err := lab.InParallel(a.Clients, func(i int) error {
		from := lab.AddressAfter(a.First, i)
		name := "subscriber-" + from.String()
		config, err := a.TLS.Config(name)
		if err != nil {
			return err
		}
		config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		config.CurvePreferences = []tls.CurveID{tls.X25519} // An ML-KEM key share would add 1,184 incompressible bytes.
		visitors[i] = &resumingClient{Broker: a.Broker, Dial: lab.DialerFrom(from).DialContext, TLS: config, Name: name}
		return visitors[i].visit()
	}); err != nil {
		return nil, err
	}
	lab.SignalReady()
	lab.AwaitFinish()
	r := &resumeResult{}
	took := make([]time.Duration, a.Clients*a.Times)
	var again atomic.Int64
	for round := range a.Times {
		if err := lab.InParallel(a.Clients, func(i int) error {
			begin := time.Now()
			err := visitors[i].visit()
			took[round*a.Clients+i] = time.Since(begin)
			if visitors[i].resumed {
				again.Add(1)
			}
			return err
		}); err != nil {
			return nil, err
		}
	}
	r.Resumed, r.Took = int(again.Load()), check.NewQuantiles(took)
	return r, nil
}

// Session resumption costs few link bytes. Clients with certificates have no limit here, because the broker
// encrypts the whole certificate into each ticket, which cannot be compressed.
func TestTLSResumption(t *testing.T) {
	l := lab.New(t, 2)
	p, keylog := l.NewPKI(), l.NewKeyLog()
	open := l.TLSBrokerAddress()
	known := netip.AddrPortFrom(lab.AddressAfter(open.Addr(), 1), open.Port())
	lines := append(p.MosquittoListener(open), "tls_version tlsv1.3")
	lines = append(append(lines, p.MosquittoListener(known)...), "tls_version tlsv1.3", "require_certificate true")
	l.Broker().StartMosquittoWith(l.PreloadEnv(keylog), lines...)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue + metricsLine, Tables: l.KeyLogTables(l.Broker(), keylog, false, open, known)})
	defer lab.WantNothingLost(t, gateways...)
	defer func() { wantNoSecrets(l, secretsOf(t, keylog), nil, gateways...) }()
	p.IssueClients(100)
	anonymous := p.Credentials()
	anonymous.Certificates = ""
	for _, c := range []struct {
		what           string
		broker         netip.AddrPort
		tls            *lab.Credentials
		clients, times int
		limit          float64 // 0: none
	}{
		{"reconnects one after the other", open, anonymous, 1, 100, 0},
		{"reconnects with certificates, many at a time", known, p.Credentials(), 100, 2, 0},
		{"1000 reconnects, many at a time", open, anonymous, 100, 10, tlsResumed},
	} {
		got := resume(l, gateways, c.what, resumeArgs{c.broker, l.Clients().Host4, c.clients, c.times, c.tls})
		if c.limit > 0 {
			got.wantCheap(t, c.limit)
		}
	}
}

// A resumption holds the mean cost of one resumed connection.
type resumption struct {
	link, frames float64 // bytes
}

// resumedFrames limits the frame bytes of a resumed connection. Unlike link bytes, they
// barely depend on how many frames a busy machine spreads the handshakes over.
const resumedFrames = 870

// wantCheap checks the bytes of a resumed connection.
func (r resumption) wantCheap(t *testing.T, limit float64) {
	t.Helper()
	lab.Observe(t, lab.Sample{What: "link bytes per resumed connection", Value: r.link, Limit: limit})
	lab.WantAtMost(t, "frame bytes per resumed connection", r.frames, resumedFrames)
}

// resume runs the resume role and returns the mean cost per connection.
func resume(l *lab.Lab, gateways []*lab.Gateway, what string, r resumeArgs) resumption {
	t := l.T
	t.Helper()
	frames := func() (n, bytes uint64) {
		for _, g := range gateways {
			s := g.MustStatus().Peers[0].Sent
			n, bytes = n+s.Frames, bytes+s.BytesFrames
		}
		return n, bytes
	}
	h := l.Clients().LAN.StartRole("resume", r)
	time.Sleep(time.Second)
	n0, bytes0 := frames()
	sent0, got0 := l.Clients().WANCounters()
	var done resumeResult
	h.Finish(&done)
	time.Sleep(500 * time.Millisecond)
	sent1, got1 := l.Clients().WANCounters()
	n1, bytes1 := frames()
	up, down := sent1.Sub(sent0), got1.Sub(got0)
	times := float64(r.Clients * r.Times)
	each := float64(up.Bytes+down.Bytes) / times
	t.Logf("%s: %.0f in %v each; up %.0f bytes in %.1f packets, down %.0f in %.1f, together %.0f bytes; frames %.0f bytes in %.1f", what, times, done.Took,
		float64(up.Bytes)/times, float64(up.Packets)/times, float64(down.Bytes)/times, float64(down.Packets)/times, each,
		float64(bytes1-bytes0)/times, float64(n1-n0)/times)
	if done.Resumed != int(times) {
		t.Errorf("%s: %d of %.0f connections were resumed", what, done.Resumed, times)
	}
	return resumption{each, float64(bytes1-bytes0) / times}
}
