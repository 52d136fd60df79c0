//go:build !slim

package adoptrelay

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/base/system"
	"sheaf/internal/testbed/certtest"
)

const brokerName = "mqtt.example.net"

// A tlsRig has adopted a broker with a certificate from a private CA.
type tlsRig struct {
	*rig
	ca  *certtest.CA
	dir string
	// identity is what the device presents if it is asked.
	identity []tls.Certificate
}

func newTLSRig(t *testing.T) (*tlsRig, tls.Certificate) {
	r := &tlsRig{ca: certtest.NewCA(t, "CA"), dir: t.TempDir()}
	r.identity = []tls.Certificate{r.ca.Issue(t, certtest.Leaf{})}
	first := r.ca.Issue(t, certtest.Leaf{Hosts: []string{brokerName}})
	table := config.Adoption{Server: broker.String()}
	table.Certificate, table.PrivateKey = certtest.Write(t, r.dir, "broker", first)
	r.rig = newRig(t, &config.Config{Adoptions: []config.Adoption{table}})
	r.adopt(0, broker.String())
	r.wantSent("[{192.0.2.3:8883 true}]")
	r.listen(&tls.Config{Certificates: []tls.Certificate{first}})
	return r, first
}

func (r *tlsRig) listen(cfg *tls.Config) {
	r.change(func() { r.serve = func(c net.Conn) { echo(tls.Server(c, cfg)) } })
}

// try connects a device, and says whether the connection was "decrypted" by the hub, stayed "encrypted" or "failed".
// The outcome ends in " twice" if the hub has dialled the broker a second time.
func (r *tlsRig) try(cfg *tls.Config) (outcome string, state tls.ConnectionState) {
	r.t.Helper()
	opened, dials := r.status().TLSServers[0].Stats.Opened, r.dials.Load()
	c, err := r.connect()
	if err != nil {
		r.t.Fatal(err)
	}
	secured := tls.Client(c, cfg)
	err = exchange(secured, "hello")
	switch {
	case err != nil:
		outcome = "failed"
	case r.status().TLSServers[0].Stats.Opened > opened:
		outcome = "decrypted"
	default:
		outcome = "encrypted"
	}
	switch n := r.dials.Load() - dials; n {
	case 1:
	case 2:
		outcome += " twice"
	default:
		r.t.Errorf("one client has caused %d dials", n)
	}
	return outcome, secured.ConnectionState()
}

func (r *tlsRig) want(when string, outcomes ...string) {
	r.t.Helper()
	for i, want := range outcomes {
		if got, _ := r.try(&tls.Config{ServerName: brokerName, RootCAs: r.ca.Pool(), Certificates: r.identity}); got != want {
			r.t.Errorf("%s, connection %d is %s, not %s", when, i+1, got, want)
		}
	}
}

func (r *tlsRig) wantFault(want string) {
	r.t.Helper()
	if got := r.status().TLSServers[0].Fault; !strings.Contains(got, want) || want == "" && got != "" {
		r.t.Errorf("the fault is %q, not %q", got, want)
	}
}

func TestClientsThatTheHubCannotServeStayEncrypted(t *testing.T) {
	r, own := newTLSRig(t)
	cbc := []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	r.listen(&tls.Config{
		Certificates: []tls.Certificate{own, r.ca.Issue(t, certtest.Leaf{Hosts: []string{"www.example.net"}})},
		MinVersion:   tls.VersionTLS10, NextProtos: []string{"mqtt", "h2"},
	})
	for name, c := range map[string]struct {
		cfg  *tls.Config
		want string
	}{
		"TLS 1.3":      {&tls.Config{ServerName: brokerName}, "decrypted"},
		"TLS 1.2":      {&tls.Config{ServerName: brokerName, MaxVersion: tls.VersionTLS12}, "decrypted"},
		"no name":      {&tls.Config{InsecureSkipVerify: true}, "decrypted"},
		"TLS 1.1":      {&tls.Config{ServerName: brokerName, MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}, "encrypted"},
		"CBC":          {&tls.Config{ServerName: brokerName, MaxVersion: tls.VersionTLS12, CipherSuites: cbc}, "encrypted"},
		"another name": {&tls.Config{ServerName: "www.example.net"}, "encrypted"},
	} {
		c.cfg.RootCAs, c.cfg.NextProtos = r.ca.Pool(), []string{"h2", "mqtt"}
		if got, state := r.try(c.cfg); got != c.want || state.NegotiatedProtocol != "mqtt" {
			t.Errorf("%s: the connection is %s, with the protocol %q", name, got, state.NegotiatedProtocol)
		}
	}
	r.change(func() { r.serve = echo })
	for _, text := range []string{"x", "\x16\x03\x01\x00\x04\x01\x00\x00\x00", "\x16\x03\x01\x40\x00\x01\x00\xff\xff" + strings.Repeat("x", 30000)} {
		c, _ := r.connect()
		if err := exchange(c, text); err != nil {
			t.Errorf("%.9q is not relayed as it is: %.99v", text, err)
		}
	}
}

func TestBrokerKeepsItsRules(t *testing.T) {
	r, own := newTLSRig(t)
	names := make(chan string, 1)
	r.listen(&tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		names <- hello.ServerName
		return &own, nil
	}})
	r.want("with TLS 1.3", "decrypted")
	if name := <-names; name != brokerName {
		t.Errorf("the broker is asked for %q", name)
	}
	if got, _ := r.try(&tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}); got != "failed twice" {
		t.Errorf("a version that the broker refuses is %s", got)
	}
	r.listen(&tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAnyClientCert})
	r.want("once the broker requires certificates", "encrypted twice", "encrypted")
	r.wantFault("requires client certificates")

	r.listen(&tls.Config{Certificates: []tls.Certificate{own}})
	r.Configure(new(*r.current))
	r.want("after a reload", "decrypted")
	r.wantFault("")
}

func TestHubKeepsTheBrokersRecordsApart(t *testing.T) {
	const records, size = 40, 200
	r, own := newTLSRig(t)
	r.change(func() {
		r.serve = func(c net.Conn) {
			held := &heldConn{Conn: c}
			secured := tls.Server(held, &tls.Config{Certificates: []tls.Certificate{own}})
			held.isHolding = secured.Handshake() == nil
			for range records {
				_, _ = secured.Write(make([]byte, size))
			}
			_, _ = c.Write(held.bytes)
			_, _ = io.Copy(io.Discard, c)
		}
	})
	c, _ := r.connect()
	secured := tls.Client(c, &tls.Config{ServerName: brokerName, RootCAs: r.ca.Pool()})
	for i := range records {
		if n, err := secured.Read(make([]byte, records*size)); n != size {
			t.Fatalf("record %d has %d bytes: %v", i, n, err)
		}
	}
	if got := r.status().Adopted[0].TLSAtHub; got["the connection uses packet mode"] != 1 {
		t.Errorf("the status says %v", got)
	}
}

// A heldConn can keep its writes, so that they leave in one piece.
type heldConn struct {
	net.Conn
	isHolding bool
	bytes     []byte
}

func (c *heldConn) Write(b []byte) (int, error) {
	if !c.isHolding {
		return c.Conn.Write(b)
	}
	c.bytes = append(c.bytes, b...)
	return len(b), nil
}

func TestServerMaySpeakFirst(t *testing.T) {
	const info = `INFO {"tls_required":true,"connect_urls":["192.0.2.4:4222"]}` + "\r\n"
	r, own := newTLSRig(t)
	r.change(func() {
		r.serve = func(c net.Conn) {
			_, _ = io.WriteString(c, info)
			echo(tls.Server(c, &tls.Config{Certificates: []tls.Certificate{own}}))
		}
	})
	c, _ := r.connect()
	got := make([]byte, len(info))
	_, _ = io.ReadFull(c, got)
	err := exchange(tls.Client(c, &tls.Config{ServerName: brokerName, RootCAs: r.ca.Pool()}), "PING\r\n")
	if string(got) != info || err != nil || r.status().TLSServers[0].Stats.Opened != 1 {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestRenewals(t *testing.T) {
	r, first := newTLSRig(t)
	issue := func(ca *certtest.CA, name string) tls.Certificate {
		return ca.Issue(t, certtest.Leaf{Hosts: []string{name}})
	}
	atBroker := func(c tls.Certificate) { r.listen(&tls.Config{Certificates: []tls.Certificate{c}}) }
	atHub := func(c tls.Certificate) {
		certtest.Write(t, r.dir, "broker", c)
		r.standIns()[0].Poll()
	}
	wantPresented := func(when string, want tls.Certificate) {
		t.Helper()
		got, state := r.try(&tls.Config{InsecureSkipVerify: true})
		if got != "decrypted" || !state.PeerCertificates[0].Equal(want.Leaf) || len(state.PeerCertificates) != len(want.Certificate) {
			t.Errorf("%s, the connection is %s, or has another chain than the broker", when, got)
		}
	}
	next := issue(r.ca, brokerName)
	atHub(next)
	wantPresented("before the broker has the new certificate", first)

	next = issue(r.ca, brokerName)
	certtest.Write(t, r.dir, "broker", next)
	atBroker(next)
	wantPresented("before the hub has looked at the new files", next)

	next.Certificate = append(next.Certificate, r.ca.Certificate.Raw)
	atBroker(next)
	wantPresented("with another chain for the same key", next)

	atHub(next)
	atBroker(issue(r.ca, brokerName))
	r.want("with a valid successor whose key the hub lacks", "encrypted twice", "encrypted")
	r.wantFault("another certificate")

	for _, impostor := range []tls.Certificate{issue(r.ca, "www.example.net"), issue(certtest.NewCA(t, "CA"), brokerName)} {
		r.standIns()[0].Retry()
		atBroker(impostor)
		r.want("with an impostor", "failed twice")
	}

	atBroker(next)
	atHub(r.ca.Issue(t, certtest.Leaf{Hosts: []string{brokerName}, Until: time.Now().Add(-time.Minute)}))
	r.want("with an expired certificate at the hub", "encrypted")
	r.wantFault("expired")
}

func TestBrokersResetIsNoClose(t *testing.T) {
	r, _ := newTLSRig(t)
	connected := make(chan struct{})
	r.change(func() {
		r.serve = func(c net.Conn) {
			<-connected
			_ = c.(serverSocket).SetLinger(0)
		}
	})
	c, err := r.connect()
	close(connected)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, system.ECONNRESET) {
		t.Errorf("a device that has yet to send its ClientHello gets %v", err)
	}
}

func TestBrokerIsResetIfTheDevicesHandshakeFails(t *testing.T) {
	r, own := newTLSRig(t)
	ended := make(chan error, 1)
	r.change(func() {
		r.serve = func(c net.Conn) {
			cfg := &tls.Config{Certificates: []tls.Certificate{own}, SessionTicketsDisabled: true}
			_, err := io.ReadAll(tls.Server(c, cfg))
			ended <- err
		}
	})
	if got, _ := r.try(&tls.Config{ServerName: brokerName, RootCAs: certtest.NewCA(t, "other").Pool()}); got != "failed" {
		t.Fatalf("the connection is %s", got)
	}
	if err := <-ended; !errors.Is(err, system.ECONNRESET) {
		t.Errorf("the broker gets %v", err)
	}
}

func TestStopResetsTheBroker(t *testing.T) {
	for name, serverName := range map[string]string{"decrypted": brokerName, "encrypted": "www.example.net"} {
		r, own := newTLSRig(t)
		ended := make(chan error, 1)
		r.change(func() {
			r.serve = func(c net.Conn) {
				secured := tls.Server(c, &tls.Config{Certificates: []tls.Certificate{own}})
				_, err := io.Copy(secured, secured)
				ended <- err
			}
		})
		if got, _ := r.try(&tls.Config{ServerName: serverName, InsecureSkipVerify: true}); got != name {
			t.Fatalf("the connection is %s, not %s", got, name)
		}
		r.Close()
		if err := <-ended; !errors.Is(err, system.ECONNRESET) {
			t.Errorf("%s: the broker gets %v", name, err)
		}
	}
}
