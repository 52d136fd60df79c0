//go:build linux

package tls

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/pubsub"
)

// terminationTables returns the tables that make the broker's gateway terminate TLS for the given addresses and
// forward to an unencrypted backend.
func terminationTables(l *lab.Lab, p *lab.PKI, to netip.AddrPort, lines string, servers ...netip.AddrPort) map[*lab.Site]string {
	var names []string
	for _, server := range servers {
		names = append(names, strconv.Quote(server.String()))
	}
	tables := map[*lab.Site]string{}
	for _, s := range l.Sites {
		tables[s] = fmt.Sprintf("[[tls]]\nserver = [%s]\n", strings.Join(names, ", "))
	}
	tables[l.Broker()] += fmt.Sprintf("to = %q\ncertificate = %q\nprivate_key = %q\nclient_ca = %q\n%s\n",
		to, p.Path("server.pem"), p.Path("server.key"), p.Path("ca.pem"), lines)
	return tables
}

// handshake runs openssl s_client with extra options on the clients' LAN and returns its output.
func handshake(l *lab.Lab, p *lab.PKI, at netip.AddrPort, options ...string) string {
	l.T.Helper()
	args := append([]string{"s_client", "-connect", at.String(), "-servername", lab.ServerName, "-CAfile", p.Path("ca.pem"), "-verify_return_error"}, options...)
	cmd := l.Clients().LAN.Command("timeout", append([]string{"10", "openssl"}, args...)...)
	cmd.Stdin = strings.NewReader("Q\n")
	out, _ := cmd.CombinedOutput()
	return string(out)
}

// The gateway terminates TLS for an unencrypted mosquitto, with every cipher suite and over IPv4 and IPv6. It
// rejects revoked client certificates and loads a renewed server certificate. Other traffic still reaches the
// broker's LAN.
func TestTLSTermination(t *testing.T) {
	lab.Parallel(t)
	const subscribers = 50
	l := lab.New(t, 2)
	l.RequireProgram("openssl", "openssl")
	p := l.NewPKI()
	names := p.IssueClients(subscribers)
	p.IssueClient("publisher-" + l.Clients().Host(subscribers).String())
	p.IssueClient("revoked")
	p.Revoke("crl", p.LastSerial)
	plain := l.Broker().StartMosquitto()
	at, at6 := l.TLSBrokerAddress(), netip.AddrPortFrom(l.Broker().Host6, 8883)
	dead := netip.AddrPortFrom(l.Broker().Host4, 8884)
	tables := terminationTables(l, p, plain, fmt.Sprintf("crl = %q\nalpn = [\"mqtt\"]", p.Path("crl.pem")), at, at6)
	tables[l.Broker()] += terminationTables(l, p, netip.AddrPortFrom(plain.Addr(), 9), "", dead)[l.Broker()]
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue + metricsLine, Tables: tables})

	for _, suite := range []string{"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"} {
		if out := handshake(l, p, at, append(p.ClientFlags(names[0]), "-tls1_3", "-ciphersuites", suite, "-alpn", "mqtt")...); !strings.Contains(out, "TLSv1.3, Cipher is "+suite) || !strings.Contains(out, "ALPN protocol: mqtt") {
			t.Errorf("want TLS 1.3 with the suite %s and the ALPN protocol mqtt in the handshake: %s", suite, out)
		}
	}
	for _, suite := range []string{"ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-CHACHA20-POLY1305"} {
		if out := handshake(l, p, at6, append(p.ClientFlags(names[0]), "-tls1_2", "-cipher", suite)...); !strings.Contains(out, "TLSv1.2, Cipher is "+suite) {
			t.Errorf("want TLS 1.2 with the suite %s in the handshake: %s", suite, out)
		}
	}
	for who, options := range map[string][]string{"no certificate": nil, "revoked": p.ClientFlags("revoked")} {
		if out := handshake(l, p, at, append(options, "-tls1_2")...); !strings.Contains(out, "alert") {
			t.Errorf("%s: want an alert in the handshake: %s", who, out)
		}
	}
	if out := handshake(l, p, dead, p.ClientFlags(names[0])...); !strings.Contains(out, "Connection refused") {
		t.Errorf("a plain server that is not there: %s", out)
	}
	s := gateways[1].MustStatus().TLSServers
	if len(s) != 2 || s[0].Stats.Opened != 6 || s[0].Failed["no certificate"] != 1 || s[0].Failed["revoked"] != 1 {
		t.Errorf("status tells of %+v", s)
	}
	l.Clients().LAN.Run("ping", "-c", "1", "-W", "5", at.Addr().String())
	publishOnce(l, t, netip.AddrPortFrom(at.Addr(), 1883), plain)
	publishOnce(l, t, at, plain, "--cafile", p.Path("ca.pem"), "--cert", p.Path(names[0]+".pem"), "--key", p.Path(names[0]+".key"))

	c := p.Credentials()
	c.KeyLog = l.NewKeyLog()
	f := lab.Trial{
		Protocol: "mqtt", Subscribers: subscribers, Rate: 20, Length: 3 * time.Second, PublisherAtSite: true, Broker: at, TLS: c,
		Delivery: lab.TopicKey{Protocol: "mqtt", Message: "PUBLISH", Topic: "plant/line-3/state"},
	}
	delivered := l.RunTrial(f, "TLS 1.3").Received
	f.QoS, c.Max = 1, tls.VersionTLS12
	delivered += l.RunTrial(f, "TLS 1.2").Received
	lab.WantCounted(t, gateways[1], f.Delivery, delivered)
	wantNoSecrets(l, secretsOf(t, c.KeyLog), nil, gateways...)
	lab.WantNothingLost(t, gateways...)

	p.Sign("server", lab.ServerName)
	gateways[1].AwaitOutput("reloaded the TLS certificate files")
	if out := handshake(l, p, at, append(p.ClientFlags(names[0]), "-verify_hostname", lab.ServerName)...); !strings.Contains(out, "Verification: OK") {
		t.Errorf("with a renewed certificate: %s", out)
	}
}

// publishOnce publishes one message to the address to, and checks that a subscriber on the broker's LAN
// receives it from the address at.
func publishOnce(l *lab.Lab, t *testing.T, to, at netip.AddrPort, options ...string) {
	t.Helper()
	sub := l.Broker().LAN.MosquittoSub("-h", at.Addr().String(), "-t", "once", "-C", "1", "-W", "20")
	args := append([]string{"-h", to.Addr().String(), "-p", strconv.Itoa(int(to.Port())), "-t", "once", "-m", "over the tunnel", "-q", "1"}, options...)
	l.Clients().LAN.Run("mosquitto_pub", args...)
	<-sub.Done
	if !strings.Contains(sub.Log.String(), "over the tunnel") {
		t.Errorf("to %v: %s", to, sub.Log.String())
	}
}

// With TLS termination, a fan-out costs little more than an unencrypted one. The publisher is on the broker's
// LAN and uses the unencrypted listener.
func TestTLSTerminationCost(t *testing.T) {
	lab.Parallel(t)
	const subscribers = 100
	l := lab.New(t, 2)
	p := l.NewPKI()
	p.IssueClients(subscribers)
	at := l.TLSBrokerAddress()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue + metricsLine, Tables: terminationTables(l, p, l.Broker().StartMosquitto(), "", at)})
	defer lab.WantNothingLost(t, gateways...)
	f := lab.Trial{Protocol: "mqtt", Subscribers: subscribers, Rate: 20, Length: lab.Seconds(6, 4), Terminated: true, Delivery: stateKey}
	for qos := range 2 {
		f.QoS = byte(qos)
		compareTLS(l, gateways, f, tlsEndpoint{at, p.Credentials()})
	}
	lab.LogGateways(t, gateways...)
}

// Killing a gateway breaks the TLS connections that it terminates. Clients can reconnect after its restart.
func TestTLSTerminationRestart(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	p := l.NewPKI()
	p.IssueClient("plc-7")
	plain, at := l.Broker().StartMosquitto(), l.TLSBrokerAddress()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue, Tables: terminationTables(l, p, plain, "", at)})
	sub := lab.Launch(t, "mosquitto_sub", l.Clients().LAN.Command("stdbuf", "-oL", "mosquitto_sub", "-d", "-k", "5", "-h", at.Addr().String(), "-p", "8883", "-t", "news", "-C", "1", "-W", "60",
		"--cafile", p.Path("ca.pem"), "--cert", p.Path("plc-7.pem"), "--key", p.Path("plc-7.key")))
	subscribed := func(times int) {
		t.Helper()
		sub.AwaitOutputCount("SUBACK", times, lab.HangGuard)
	}
	subscribed(1)
	gateways[1].Kill()
	gateways[1].Start()
	l.WaitUp(gateways...)
	subscribed(2)
	l.Broker().LAN.Run("mosquitto_pub", "-h", plain.Addr().String(), "-t", "news", "-m", "after the restart")
	<-sub.Done
	if !strings.Contains(sub.Log.String(), "after the restart") {
		t.Errorf("the subscriber prints %q, want the message from after the restart", sub.Log.String())
	}
}

// A proxied holds a connection's PROXY protocol header and payload, as the backend received them.
type proxied struct {
	Source, Destination     string
	ALPN, Authority         string
	Version, Cipher, Name   string
	SigAlg, KeyAlg          string
	Verified, Shown, Resume bool // These describe the client certificate of this connection or the resumed session.
	Bytes                   string
}

// plainServer implements the proxied role. It parses each PROXY header strictly and records the payload,
// until the test stops it.
func plainServer(at netip.AddrPort) ([]proxied, error) {
	l, err := net.Listen("tcp", at.String())
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var all []proxied
	var first error
	var open sync.WaitGroup
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			open.Go(func() {
				defer c.Close()
				_ = c.SetDeadline(time.Now().Add(20 * time.Second))
				p, err := readProxied(c)
				mu.Lock()
				defer mu.Unlock()
				if first == nil {
					first = err
				}
				if p != nil {
					all = append(all, *p)
				}
			})
		}
	}()
	lab.SignalReady()
	lab.AwaitFinish()
	l.Close()
	open.Wait()
	return all, first
}

// readProxied reads a connection to EOF. It returns nil if the connection carried no data.
func readProxied(c net.Conn) (*proxied, error) {
	r := bufio.NewReader(c)
	if _, err := r.Peek(1); err == io.EOF {
		return nil, nil
	}
	h, err := proxyproto.Read(r)
	if err != nil {
		return nil, err
	}
	values, err := h.TLVs()
	if err != nil {
		return nil, err
	}
	p := &proxied{Source: h.SourceAddr.String(), Destination: h.DestinationAddr.String()}
	for _, v := range values {
		switch v.Type {
		case proxyproto.PP2_TYPE_ALPN:
			p.ALPN = string(v.Value)
		case proxyproto.PP2_TYPE_AUTHORITY:
			p.Authority = string(v.Value)
		case proxyproto.PP2_TYPE_SSL:
			ssl, err := tlvparse.SSL(v)
			if err != nil {
				return nil, err
			}
			p.Version, _ = ssl.SSLVersion()
			p.Cipher, _ = ssl.SSLCipher()
			p.Name, _ = ssl.ClientCN()
			p.SigAlg, _ = ssl.SSLSigAlg()
			p.KeyAlg, _ = ssl.SSLKeyAlg()
			p.Verified, p.Shown = ssl.Verified(), ssl.ClientCertConn()
			p.Resume = ssl.ClientCertSess() && !ssl.ClientCertConn()
		}
	}
	b, err := io.ReadAll(r)
	p.Bytes = string(b)
	return p, err
}

// The PROXY protocol passes each client's address and TLS identity to the backend.
func TestTLSTerminationProxy(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.RequireProgram("openssl", "openssl")
	p := l.NewPKI()
	p.IssueClient("plc-7")
	to, at := netip.AddrPortFrom(l.Broker().Host4, 1884), l.TLSBrokerAddress()
	l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue, Tables: terminationTables(l, p, to, "client_auth = \"request\"\nalpn = [\"mqtt\"]\nproxy = true", at)})
	server := l.Broker().LAN.StartRole("proxied", to)
	session := p.Path("session")
	for _, options := range [][]string{
		append(p.ClientFlags("plc-7"), "-tls1_3", "-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256", "-alpn", "mqtt"),
		append(p.ClientFlags("plc-7"), "-tls1_2", "-cipher", "ECDHE-ECDSA-AES256-GCM-SHA384", "-sess_out", session),
		append(p.ClientFlags("plc-7"), "-tls1_2", "-cipher", "ECDHE-ECDSA-AES256-GCM-SHA384", "-sess_in", session),
		{"-tls1_3"},
	} {
		if out := handshake(l, p, at, options...); !strings.Contains(out, "Verification: OK") {
			t.Errorf("with the options %v, want a verified handshake: %s", options, out)
		}
	}
	var got []proxied
	server.Finish(&got)
	host := l.Clients().Host4.String() + ":"
	for i := range got {
		if !strings.HasPrefix(got[i].Source, host) || got[i].Destination != at.String() {
			t.Errorf("from %s to %s", got[i].Source, got[i].Destination)
		}
		got[i].Source, got[i].Destination = "", ""
	}
	want := []proxied{
		{ALPN: "mqtt", Version: "TLSv1.3", Cipher: "TLS_CHACHA20_POLY1305_SHA256", Name: "plc-7", Verified: true, Shown: true},
		{Version: "TLSv1.2", Cipher: "ECDHE-ECDSA-AES256-GCM-SHA384", Name: "plc-7", Verified: true, Shown: true},
		{Version: "TLSv1.2", Cipher: "ECDHE-ECDSA-AES256-GCM-SHA384", Name: "plc-7", Verified: true, Resume: true},
		{Version: "TLSv1.3", Cipher: "TLS_AES_128_GCM_SHA256"},
	}
	for i := range want {
		want[i].Authority, want[i].SigAlg, want[i].KeyAlg = lab.ServerName, "ecdsa-with-SHA256", "EC256"
	}
	if !slices.Equal(got, want) {
		t.Errorf("the server learnt of\n%+v\nwant\n%+v", got, want)
	}
}

// RabbitMQ behind the gateway sees its clients' own addresses, by PROXY protocol.
func TestTLSTerminationRabbitMQ(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	p := l.NewPKI()
	p.IssueClients(20)
	p.IssueClient("publisher-" + l.Clients().Host(20).String())
	server := l.Broker().StartRabbitMQ("proxy_protocol = true", "log.console.level = info")
	at := netip.AddrPortFrom(l.Broker().Host4, 5671)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue, Tables: terminationTables(l, p, netip.AddrPortFrom(at.Addr(), 5672), "proxy = true", at)})
	defer lab.WantNothingLost(t, gateways...)
	const key = "plant.line-3.state"
	f := lab.Trial{Protocol: "amqp", Topic: key, Subscribers: 20, Rate: 20, Length: 2 * time.Second, PublisherAtSite: true, Broker: at, TLS: p.Credentials()}
	f.Delivery = lab.TopicKey{Protocol: "amqp", Message: "basic.deliver", Topic: pubsub.Exchange + "/" + key}
	l.RunTrial(f, "TLS")
	for i := range 20 {
		from := l.Clients().Host(i).String() + ":"
		if !strings.Contains(server.Log.String(), from) {
			t.Errorf("RabbitMQ does not log a connection from %s", from)
		}
	}
}

// With TLS termination, client certificates add no cost to a resumption. The gateway stores the session, and
// the ticket holds only its ID.
func TestTLSTerminationResumption(t *testing.T) {
	const clients, times = 100, 5
	l := lab.New(t, 2)
	p := l.NewPKI()
	p.IssueClients(clients)
	at := l.TLSBrokerAddress()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue, Tables: terminationTables(l, p, l.Broker().StartMosquitto(), "", at)})
	defer lab.WantNothingLost(t, gateways...)
	const resumed = clients * times
	const what = "reconnects with certificates, many at a time"
	resume(l, gateways, what, resumeArgs{at, l.Clients().Host4, clients, times, p.Credentials()}).wantCheap(t, tlsResumed)
	if s := gateways[1].MustStatus().TLSServers[0].Stats; s.Resumed != resumed {
		t.Errorf("status tells of %+v, of %d resumed", s, resumed)
	}
}
