package e2e

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/pubsub"
	"sheaf/tools/checker/check"
)

// resuming configures the resume role. Its MQTT clients connect once over TLS 1.3 to obtain a session ticket.
// On the test's signal, they repeatedly reconnect, subscribe and disconnect.
type resuming struct {
	Broker  netip.AddrPort
	First   netip.Addr
	Clients int
	Times   int // Times is the number of reconnections per client.
	TLS     *credentials
}

// resumed is the result of the resume role.
type resumed struct {
	Resumed int // Resumed counts the connections that resumed a session.
	Took    check.Quantiles
}

// A visitor is one client, and the ticket that it has.
type visitor struct {
	pubsub.Caller
	resumed bool // resumed is set if the last connection resumed a session.
}

// visit connects, subscribes and leaves.
func (v *visitor) visit() error {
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
	return mqttclient.Wait(c.Subscribe("plant/line-3/orders", 1, nil), hangGuard)
}

func resumeMany(a resuming) (*resumed, error) {
	visitors := make([]*visitor, a.Clients)
	if err := inParallel(a.Clients, func(i int) error {
		from := addressAfter(a.First, i)
		name := "subscriber-" + from.String()
		config, err := a.TLS.config(name)
		if err != nil {
			return err
		}
		config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		config.CurvePreferences = []tls.CurveID{tls.X25519} // An ML-KEM key share would add 1,184 incompressible bytes.
		visitors[i] = &visitor{Caller: pubsub.Caller{Broker: a.Broker, Dial: dialerFrom(from).DialContext, TLS: config, Name: name}}
		return visitors[i].visit()
	}); err != nil {
		return nil, err
	}
	sayReady()
	untilTold()
	r := &resumed{}
	took := make([]time.Duration, a.Clients*a.Times)
	var again atomic.Int64
	for round := range a.Times {
		if err := inParallel(a.Clients, func(i int) error {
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
	l := newLab(t, 2)
	p, keylog := l.newPKI(), l.newKeyLog()
	open := l.secureBroker()
	known := netip.AddrPortFrom(addressAfter(open.Addr(), 1), open.Port())
	lines := append(p.listener(open), "tls_version tlsv1.3")
	lines = append(append(lines, p.listener(known)...), "tls_version tlsv1.3", "require_certificate true")
	l.broker().mosquittoWith(l.preloading(keylog), lines...)
	gateways := l.tunnel(tunnelOptions{offload: true, top: longQueue + metricsLine, tables: l.opening(l.broker(), keylog, false, open, known)})
	defer wantNothingLost(t, gateways...)
	defer func() { l.wantNoSecrets(secretsOf(t, keylog), nil, gateways...) }()
	p.fleet(100)
	anonymous := p.credentials()
	anonymous.Certificates = ""
	for _, c := range []struct {
		what           string
		broker         netip.AddrPort
		tls            *credentials
		clients, times int
		limit          float64 // 0: none
	}{
		{"reconnects one after the other", open, anonymous, 1, 100, 0},
		{"reconnects with certificates, many at a time", known, p.credentials(), 100, 2, 0},
		{"1000 reconnects, many at a time", open, anonymous, 100, 10, tlsResumed},
	} {
		got := l.resume(gateways, c.what, resuming{c.broker, l.clients().host4, c.clients, c.times, c.tls})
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
	observe(t, sample{what: "link bytes per resumed connection", value: r.link, limit: limit})
	wantAtMost(t, "frame bytes per resumed connection", r.frames, resumedFrames)
}

// resume runs the resume role and returns the mean cost per connection.
func (l *lab) resume(gateways []*gateway, what string, r resuming) resumption {
	t := l.t
	t.Helper()
	frames := func() (n, bytes uint64) {
		for _, g := range gateways {
			s := g.mustStatus().Peers[0].Sent
			n, bytes = n+s.Frames, bytes+s.BytesFrames
		}
		return n, bytes
	}
	h := l.clients().lan.help("resume", r)
	time.Sleep(time.Second)
	n0, bytes0 := frames()
	sent0, got0 := l.clients().wanCount()
	var done resumed
	h.finish(&done)
	time.Sleep(500 * time.Millisecond)
	sent1, got1 := l.clients().wanCount()
	n1, bytes1 := frames()
	up, down := sent1.sub(sent0), got1.sub(got0)
	times := float64(r.Clients * r.Times)
	each := float64(up.bytes+down.bytes) / times
	t.Logf("%s: %.0f in %v each; up %.0f bytes in %.1f packets, down %.0f in %.1f, together %.0f bytes; frames %.0f bytes in %.1f", what, times, done.Took,
		float64(up.bytes)/times, float64(up.packets)/times, float64(down.bytes)/times, float64(down.packets)/times, each,
		float64(bytes1-bytes0)/times, float64(n1-n0)/times)
	if done.Resumed != int(times) {
		t.Errorf("%s: %d of %.0f connections were resumed", what, done.Resumed, times)
	}
	return resumption{each, float64(bytes1-bytes0) / times}
}
