//go:build !slim

package adoptrelay

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/tlsterm/keyless/keylesstest"
	"sheaf/engine/ways"
	"sheaf/internal/testbed/certtest"
	"sheaf/netstack"
)

// A hubEnd is a stream as the hub gets it.
type hubEnd struct{ *keylesstest.End }

func (hubEnd) Addrs() (client, server netip.AddrPort) {
	return netip.AddrPortFrom(device, 40000), broker
}
func (e hubEnd) Accept() (netstack.Stream, error) { return e.End, nil }
func (e hubEnd) Refuse(error)                     { e.Reset() }
func (hubEnd) Context() context.Context           { return context.Background() }
func (hubEnd) Watch(c net.Conn) net.Conn          { return c }

// DialAsClient fails, as it does if the server's host has banned the device.
func (hubEnd) DialAsClient(_ context.Context, server netip.AddrPort) (net.Conn, error) {
	return nil, fmt.Errorf("%v has banned the device", server)
}

// A forgingEnd is a stream as the site gets it.
type forgingEnd struct {
	*keylesstest.End
	forge func(report []byte) []byte
}

func (e forgingEnd) ReportHandshake(report []byte) {
	if e.forge != nil {
		report = e.forge(report)
	}
	e.End.ReportHandshake(report)
}

// A siteRig is a tlsRig whose site ends TLS. The broker's certificate has only its address.
type siteRig struct {
	*tlsRig
	server *keyless.Server
	// isFull leaves the site no memory for TLS.
	isFull bool
	// forge replaces the site's report of a handshake, and may be nil.
	forge func(report []byte) []byte
}

func newSiteRig(t *testing.T) (*siteRig, tls.Certificate) {
	base, _ := newTLSRig(t)
	r := &siteRig{tlsRig: base}
	r.restartSite()
	return r, r.renew(certtest.Leaf{})
}

func (r *siteRig) restartSite() {
	r.server = keyless.NewServer(keyless.Config{
		Reserve: func() (func(), bool) { return func() {}, !r.isFull }, Failed: func(netip.AddrPort, error) {},
	})
}

// renew gives the broker and the hub a certificate for the broker's address and the leaf's hosts.
func (r *siteRig) renew(leaf certtest.Leaf) tls.Certificate {
	leaf.Hosts = append(leaf.Hosts, broker.Addr().String())
	c := r.ca.Issue(r.t, leaf)
	certtest.Write(r.t, r.dir, "broker", c)
	r.standIns()[0].Poll()
	r.listen(&tls.Config{Certificates: []tls.Certificate{c}, SessionTicketsDisabled: true})
	return c
}

func (r *siteRig) client() *tls.Config {
	return &tls.Config{ServerName: broker.Addr().String(), RootCAs: r.ca.Pool(), Certificates: r.identity}
}

// open returns the site's end of a new stream, and a channel that is closed when the hub has finished with it.
func (r *siteRig) open() (site *keylesstest.End, hub hubEnd, done <-chan struct{}) {
	site, hub.End = keylesstest.NewStream()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.RelayStream(hub)
	}()
	r.t.Cleanup(func() {
		site.Reset()
		<-ended
	})
	return site, hub, ended
}

// dialSite is like open, and also returns a device's connection that the site relays to the stream.
func (r *siteRig) dialSite() (near net.Conn, site *keylesstest.End, hub hubEnd, done <-chan struct{}) {
	site, hub, done = r.open()
	near, far := loopbackPair(r.t)
	sockets := netstack.NewSocketRelay(1 << 30)
	go sockets.Splice(netstack.NewSocket(far), r.server.NewConn(forgingEnd{site, r.forge}, netip.AddrPortFrom(device, 40000)))
	return near, site, hub, done
}

// A visit describes one device's connection.
type visit struct {
	// outcome is "site", "hub", "encrypted" or "failed".
	outcome          string
	questions, dials int
	state            tls.ConnectionState
}

// visit connects a device, which first reads a greeting of the given length, and waits for the end of its connection.
func (r *siteRig) visit(cfg *tls.Config, greeting int) (v visit) {
	const text = "the device's message"
	opened, dials := r.status().TLSServers[0].Stats.Opened, r.dials.Load()
	near, site, hub, done := r.dialSite()
	_, err := io.ReadFull(near, make([]byte, greeting))
	secured := tls.Client(near, cfg)
	err = errors.Join(err, exchange(secured, text))
	v.state = secured.ConnectionState()
	secured.Close()
	<-done
	var carried string
	carried, v.questions = hub.Received()
	if site.HasReported() {
		v.questions--
	}
	v.dials = int(r.dials.Load() - dials)
	switch {
	case err != nil:
		v.outcome = "failed"
	case carried == text:
		v.outcome = "site"
	case r.status().TLSServers[0].Stats.Opened > opened:
		v.outcome = "hub"
	default:
		v.outcome = "encrypted"
	}
	return v
}

func loopbackPair(t *testing.T) (near, far net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if far, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	return near, far
}

// want checks a connection's outcome, and how many questions and dials it has taken.
func (r *siteRig) want(when string, cfg *tls.Config, outcome string, questions, dials int) tls.ConnectionState {
	r.t.Helper()
	v := r.visit(cfg, 0)
	if v.outcome != outcome || v.questions != questions || v.dials != dials {
		r.t.Errorf("%s: %s after %d questions and %d dials, want %s after %d and %d", when, v.outcome, v.questions, v.dials, outcome, questions, dials)
	}
	return v.state
}

// wantWays checks the number of devices on each way, and that each way but the cheapest has a reason and a cure.
func (r *siteRig) wantWays(want string) {
	r.t.Helper()
	var got []string
	for _, c := range waycount.Sum(r.site.Ways()) {
		got = append(got, fmt.Sprint(c.Way, " ", c.Devices))
		if isExplained := c.Why != "" && c.Cure != ""; isExplained == (c.Way == status.WayAtSite) {
			r.t.Errorf("the count is %+v", c)
		}
		if strings.Contains(c.Cure, "sheaf set --reconnect") && c.Commands == nil {
			r.t.Errorf("the cure does not list its command: %+v", c)
		}
	}
	if strings.Join(got, ", ") != want {
		r.t.Errorf("the ways are %q, want %q", got, want)
	}
}

func (r *siteRig) wantReason(want string) {
	r.t.Helper()
	a := r.status().Adopted[0]
	if counts := fmt.Sprint(a.TLSAtHub, a.TLSEncrypted); !strings.Contains(counts, want) || !strings.Contains(r.site.CrossingTLS(), want) {
		r.t.Errorf("%q is missing from %s or from %q", want, counts, r.site.CrossingTLS())
	}
}

func TestSiteEndsTLSWithOneQuestion(t *testing.T) {
	rsaKey, err := rsa.GenerateKey(nil, 2048)
	if err != nil {
		t.Fatal(err)
	}
	r, own := newSiteRig(t)
	r.listen(&tls.Config{Certificates: []tls.Certificate{own}})
	for _, version := range tlsVersions { // The gateways learn that the broker sends tickets.
		cfg := r.client()
		cfg.MaxVersion = version
		r.wantEnd("at first", cfg, "site")
	}
	for _, key := range []crypto.Signer{rsaKey, certtest.NewKey(t), ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))} {
		r.listen(&tls.Config{Certificates: []tls.Certificate{r.renew(certtest.Leaf{Key: key})}})
		r.want("after a renewal", r.client(), "site", 2, 1)
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			when, cfg := fmt.Sprintf("%T, %s", key, tls.VersionName(version)), r.client()
			cfg.MaxVersion, cfg.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
			first, second := r.want(when, cfg, "site", 1, 1), r.want(when+", again", cfg, "site", 1, 1)
			if first.DidResume || !second.DidResume || second.Version != version {
				t.Errorf("%s: resumed: %v and %v, version %x", when, first.DidResume, second.DidResume, second.Version)
			}
		}
	}
	if got := r.status().Adopted[0].TLSAtSites; got != 17 || r.site.CrossingTLS() != "" || r.server.Stats().Resumed != 6 {
		t.Errorf("the hub counts %d connections and says %q, and the site counts %+v", got, r.site.CrossingTLS(), r.server.Stats())
	}
}

func TestSitePresentsTheIssuersThatOnlyTheBrokerHas(t *testing.T) {
	r, own := newSiteRig(t)
	own.Certificate = append(own.Certificate, r.ca.Certificate.Raw)
	r.listen(&tls.Config{Certificates: []tls.Certificate{own}})
	for _, questions := range []int{3, 1} {
		if state := r.want("with a shorter chain in the file", r.client(), "site", questions, 1); len(state.PeerCertificates) != 2 {
			t.Errorf("the device gets %d certificates", len(state.PeerCertificates))
		}
	}
}

func TestSiteSelectsTheBrokersProtocol(t *testing.T) {
	r, own := newSiteRig(t)
	cfg := r.client()
	cfg.NextProtos = []string{"h2", "mqtt"}
	for _, step := range []struct {
		atBroker  string
		questions int
	}{{"mqtt", 3}, {"mqtt", 1}, {"h2", 2}, {"", 2}, {"", 1}} {
		r.listen(&tls.Config{Certificates: []tls.Certificate{own}, NextProtos: strings.Fields(step.atBroker), SessionTicketsDisabled: true})
		if state := r.want(step.atBroker, cfg, "site", step.questions, 1); state.NegotiatedProtocol != step.atBroker {
			t.Errorf("the device gets %q, not %q", state.NegotiatedProtocol, step.atBroker)
		}
	}
}

func TestDeviceAlwaysSeesTheBrokersCertificate(t *testing.T) {
	r, first := newSiteRig(t)
	cfg := r.client()
	cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	wantLeaf := func(when string, c tls.Certificate, outcome string, questions, dials int) {
		t.Helper()
		r.listen(&tls.Config{Certificates: []tls.Certificate{c}})
		if state := r.want(when, cfg, outcome, questions, dials); len(state.PeerCertificates) == 0 || !state.PeerCertificates[0].Equal(c.Leaf) {
			t.Errorf("%s, the device sees another certificate", when)
		}
	}
	wantLeaf("at first", first, "site", 3, 1) // The site also learns that this broker sends tickets.
	second := r.renew(certtest.Leaf{})
	wantLeaf("before the broker's reload", first, "site", 3, 1)
	wantLeaf("after it", second, "site", 2, 1)
	third := r.ca.Issue(t, certtest.Leaf{Hosts: []string{broker.Addr().String()}})
	wantLeaf("with a stale copy", third, "encrypted", 1, 2)
	wantLeaf("later", third, "encrypted", 1, 1)
	r.wantReason("another certificate")
}

func (r *siteRig) setSign(sign *bool) {
	next := *r.current
	next.Adoptions = []config.Adoption{next.Adoptions[0]}
	next.Adoptions[0].Sign = sign
	r.Configure(&next)
	r.Settle(r.t.Context())
	r.restartSite()
}

func TestBroadCertificateStaysAtTheHub(t *testing.T) {
	r, _ := newSiteRig(t)
	r.renew(certtest.Leaf{Hosts: []string{"*.example.net"}})
	r.want("with a wildcard", r.client(), "hub", 1, 1)
	r.want("after the refusal", r.client(), "hub", 0, 1)
	r.wantReason(`also valid for "*.example.net"`)
	r.setSign(new(true))
	r.want("with sign = true", r.client(), "site", 2, 1)
	r.renew(certtest.Leaf{})
	r.setSign(new(false))
	r.want("with sign = false", r.client(), "hub", 1, 1)
	r.wantReason("sign = false")
}

// A grant that has ended is still listed for a minute.
func TestHubStopsSigningForANameThatWasGivenBack(t *testing.T) {
	const second = "192.0.2.4"
	r, _ := newSiteRig(t)
	r.adopt(0, broker.String(), second+":8883")
	r.renew(certtest.Leaf{Hosts: []string{second}})
	r.want("with both addresses adopted", r.client(), "site", 2, 1)
	r.adopt(0, broker.String())
	r.want("after one was given back", r.client(), "hub", 1, 1)
	r.wantReason(`also valid for "` + second)
}

func TestHelloThatTheSiteCannotServePassesUntouched(t *testing.T) {
	r, own := newSiteRig(t)
	r.want("at first", r.client(), "site", 2, 1)
	r.listen(&tls.Config{Certificates: []tls.Certificate{own, r.ca.Issue(t, certtest.Leaf{Hosts: []string{"www.example.net"}})}})
	cbc, other := r.client(), r.client()
	cbc.MaxVersion, cbc.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	r.want("with CBC", cbc, "encrypted", 0, 1)
	r.wantReason("cipher suite")
	other.ServerName = "www.example.net"
	r.want("with another name", other, "encrypted", 1, 1)
	r.wantReason("another server name")
	r.listen(&tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAnyClientCert})
	r.want("once the broker requires certificates", r.client(), "encrypted", 1, 2)
	r.wantReason("client certificates")
}

func TestSitePassesTheServersGreeting(t *testing.T) {
	const info = `INFO {"tls_required":true}` + "\r\n"
	r, own := newSiteRig(t)
	r.change(func() {
		r.serve = func(c net.Conn) {
			_, _ = io.WriteString(c, info)
			echo(tls.Server(c, &tls.Config{Certificates: []tls.Certificate{own}}))
		}
	})
	if v := r.visit(r.client(), len(info)); v.outcome != "site" || v.dials != 1 {
		t.Errorf("%s after %d dials", v.outcome, v.dials)
	}
}

func TestDeviceThatFailsAtItsSiteStaysEncrypted(t *testing.T) {
	r, _ := newSiteRig(t)
	r.want("at first", r.client(), "site", 2, 1)
	distrustful := r.client()
	distrustful.RootCAs = certtest.NewCA(t, "other").Pool()
	fail := func(times int) {
		for range times {
			r.want("with another CA", distrustful, "failed", 1, 1)
		}
	}
	fail(1)
	r.want("below the limit", r.client(), "site", 1, 1)
	fail(2)
	r.want("at the limit", r.client(), "encrypted", 1, 1)
	r.wantReason("is not seen to use its connection if a gateway ends its TLS")
	r.wantWays("encrypted 1")

	r.standIns()[0].Retry()
	fail(3)
	r.wantWays("")
	if all := r.site.Lockouts()[broker]; len(all) != 1 || all[0].Failure != ways.NoHandshake {
		t.Errorf("after failures on all ways, the lockouts are %v", all)
	}
	r.want("after failures on all ways", r.client(), "site", 1, 1)
	r.wantWays("site 1")
}

// verify is what a TLS 1.3 server signs.
var verify = strings.Repeat(" ", 64) + "TLS 1.3, server CertificateVerify\x00" + strings.Repeat("h", 32)

// ask asks the hub to sign a message with the broker's ECDSA key.
func (r *siteRig) ask(site *keylesstest.End, own tls.Certificate, message string) *keyless.Answer {
	r.t.Helper()
	q := &keyless.Question{Chain: keyless.IDOf(own.Certificate), ToSign: keyless.ToSign{Message: []byte(message), Hash: 4}}
	text, _ := keyless.AppendQuestion(nil, q)
	reply, err := site.Ask(text)
	answer, parseErr := keyless.ParseAnswer(reply)
	if err := errors.Join(err, parseErr); err != nil {
		r.t.Fatal(err)
	}
	return answer
}

func TestHubDeclinesSignaturesBeyondItsLimit(t *testing.T) {
	const burst, giveUp = 500, 5000
	r, own := newSiteRig(t)
	signed := 0
	for ; signed < giveUp; signed++ {
		site, _, done := r.open()
		verdict := r.ask(site, own, verify).Verdict
		_ = site.Send([]byte("a message")) // Unused connections would soon stay encrypted.
		_ = site.CloseWrite()
		<-done
		if verdict != keyless.Approved {
			break
		}
	}
	if signed < burst || signed == giveUp {
		t.Errorf("the hub has signed %d times", signed)
	}
}

func TestHubSignsOnlyOneHandshakeForEachConnection(t *testing.T) {
	r, own := newSiteRig(t)
	site, _, _ := r.open()
	for _, message := range []string{strings.Replace(verify, "server", "client", 1), verify} {
		if answer := r.ask(site, own, message); answer.Verdict != keyless.Declined {
			t.Errorf("after a bad question, the hub answers %+v", answer)
		}
	}

	site, _, done := r.open()
	if answer := r.ask(site, own, verify); answer.Verdict != keyless.Approved || len(answer.Signature) == 0 {
		t.Errorf("the hub answers %+v", answer)
	}
	site.Answer([]byte("a further question"))
	_ = site.CloseWrite()
	<-done
	if _, answers := site.Received(); answers != 1 {
		t.Errorf("the hub has answered %d times", answers)
	}

	r.adopt(0)
	if r.TakesStream(netip.AddrPortFrom(device, 40000), broker) {
		t.Error("the hub signs for a site that has given the server back")
	}
}
