package tlsterm

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways"
	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/testenv"
)

const (
	adoptedName = "mqtt.example.net"
	adopted     = adoptedName + ":8883"
)

// certificateVerify is what a TLS 1.3 server signs.
var certificateVerify = strings.Repeat(" ", 64) + "TLS 1.3, server CertificateVerify\x00" + strings.Repeat("h", 32)

// A signingTrial is a connection from a site that has adopted only one name.
type signingTrial struct {
	*deviceConn
	t *testing.T
	// atBroker is what the broker presents, and meetings counts the hub's handshakes with it.
	atBroker tls.Certificate
	meetings int
}

func newSigningTrial(t *testing.T, atHub, atBroker tls.Certificate) *signingTrial {
	var files brokercert.Files
	files.Certificate, files.PrivateKey = certtest.Write(t, t.TempDir(), "broker", atHub)
	s := NewStandIn(adopted, files, io.Discard, slog.New(slog.DiscardHandler))
	d := &Device{Site: new(Site), CheckSigning: func(leaf *x509.Certificate) error { return brokercert.CheckNames(leaf, []string{adopted}, nil) }}
	return &signingTrial{deviceConn: s.newDeviceConn(t.Context(), d), t: t, atBroker: atBroker}
}

// want asks for a signature with a certificate, and checks the verdict and the number of the broker's handshakes so far.
func (s *signingTrial) want(when string, expected tls.Certificate, name, message string, verdict keyless.Verdict, meetings int) {
	s.t.Helper()
	const sha256 = 4
	question, err := keyless.AppendQuestion(nil, &keyless.Question{
		ServerName: name, HasTLS13: true, Chain: keyless.IDOf(expected.Certificate),
		ToSign: keyless.ToSign{Message: []byte(message), Hash: sha256},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	answer, why := s.judge(question, func(*tls.Config) (tls.ConnectionState, error) {
		s.meetings++
		return tls.ConnectionState{Version: tls.VersionTLS13, PeerCertificates: []*x509.Certificate{s.atBroker.Leaf}}, nil
	})
	isSigned := len(answer.Signature) > 0
	if answer.Verdict != verdict || isSigned != (verdict == keyless.Approved) || s.meetings != meetings {
		s.t.Errorf("%s: verdict %v (%v) after %d handshakes, want %v after %d; signed: %v", when, answer.Verdict, why, s.meetings, verdict, meetings, isSigned)
	}
}

func TestHubSignsOnlyForAdoptedNames(t *testing.T) {
	ca, key := certtest.NewCA(t, "CA"), certtest.NewKey(t)
	narrow := ca.Issue(t, certtest.Leaf{Hosts: []string{adoptedName}, Key: key})
	broad := ca.Issue(t, certtest.Leaf{Hosts: []string{adoptedName, "www.example.net"}, Key: key})
	newSigningTrial(t, narrow, narrow).want("with one name", narrow, adoptedName, certificateVerify, keyless.Approved, 1)
	newSigningTrial(t, broad, broad).want("with a further name", broad, adoptedName, certificateVerify, keyless.Refused, 0)

	renewed := newSigningTrial(t, narrow, broad)
	renewed.want("once the broker has a further name", narrow, adoptedName, certificateVerify, keyless.Corrected, 1)
	renewed.want("with the corrected chain", broad, adoptedName, certificateVerify, keyless.Refused, 1)
	renewed.want("with the earlier chain", narrow, adoptedName, certificateVerify, keyless.Refused, 1)
}

func TestBrokerSeesNoQuestionThatIsNotApproved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := certtest.NewCA(t, "CA")
		own, earlier := ca.Issue(t, certtest.Leaf{Hosts: []string{adoptedName}}), ca.Issue(t, certtest.Leaf{Hosts: []string{adoptedName}})
		s := newSigningTrial(t, own, own)
		s.want("for another name", own, "www.example.net", certificateVerify, keyless.Declined, 0)
		s.want("with another chain", earlier, adoptedName, certificateVerify, keyless.Corrected, 0)
		s.want("for another message", own, adoptedName, "a document", keyless.Declined, 0)
		for range signatureBurst - 1 {
			s.device.Site.takeSignature()
		}
		s.want("at the limit", own, adoptedName, certificateVerify, keyless.Approved, 1)
		next := newSigningTrial(t, own, own)
		next.device.Site = s.device.Site
		next.want("past the limit", own, adoptedName, certificateVerify, keyless.Declined, 0)
	})
}

// A silentSite never reports the end of its device's handshake.
type silentSite struct{ Asker }

func (silentSite) NextQuestion(ctx context.Context) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestHubHoldsItsLastFlightOnlyForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := new(StandIn).newDeviceConn(t.Context(), &Device{Site: new(Site), Asker: silentSite{}})
		v.awaitDevice(t.Context())
		if held := time.Since(v.began); held != maxHold || v.hasFinished {
			t.Errorf("the hub has waited for %v, and takes the handshake for finished: %v", held, v.hasFinished)
		}
	})
}

// A streamEnd says how far a site's stream has got.
type streamEnd struct {
	Asker
	isAbandoned, hasDelivered bool
}

func (s streamEnd) IsAbandoned() bool  { return s.isAbandoned }
func (s streamEnd) HasDelivered() bool { return s.hasDelivered }

func TestAttemptInWhichTheDeviceGotNoByteDoesNotCount(t *testing.T) {
	for name, c := range map[string]struct {
		isApproved bool
		site       streamEnd
		seen, want ways.Outcome
	}{
		"the site has had the approval":  {true, streamEnd{isAbandoned: true}, ways.NoLogin, ways.NoHandshake},
		"a gap has taken the approval":   {true, streamEnd{}, ways.NoLogin, ways.Unserved},
		"the device has closed at once":  {true, streamEnd{}, ways.Unused, ways.Unused},
		"the site has had a ServerHello": {false, streamEnd{hasDelivered: true}, ways.NoHandshake, ways.NoHandshake},
		"a gap has taken that":           {false, streamEnd{}, ways.NoHandshake, ways.Unserved},
	} {
		v := new(StandIn).newDeviceConn(t.Context(), &Device{Site: new(Site), Asker: c.site})
		v.isApproved = c.isApproved
		got := v.correctOutcome(c.seen)
		v.reset()
		if afterReset := v.correctOutcome(c.seen); got != c.want || afterReset != ways.Unserved {
			t.Errorf("%s: the outcome is %d, want %d; after the hub's own reset it is %d", name, got, c.want, afterReset)
		}
	}
}

func TestDialledAddressCountsAsTheServersName(t *testing.T) {
	own := certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{Hosts: []string{adoptedName}})
	for name, dialled := range map[string]string{"192.0.2.3": "192.0.2.3", "2001:DB8:0::3": "2001:db8::3", "[2001:db8::3]": "2001:db8::3"} {
		s := newSigningTrial(t, own, own)
		s.device.Dialled = netip.MustParseAddr(dialled)
		s.want("with another address", own, "192.0.2.4", certificateVerify, keyless.Declined, 0)
		s.want("with "+name, own, name, certificateVerify, keyless.Approved, 1)
	}
}
