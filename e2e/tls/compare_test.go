//go:build linux

package tls

import (
	"net/netip"
	"os"
	"slices"
	"strings"

	"sheaf/e2e/internal/lab"
)

// These limit the link bytes of TLS traffic that the gateways decrypt.
const (
	tlsBytes   = 1.2   // This is the steady-state ratio to an unencrypted delivery.
	tlsResumed = 940.0 // This is for one connection that is resumed, used once and closed.
)

// secureMosquitto starts a broker with an unencrypted listener and a TLS listener. TLS clients must present a
// certificate, whose name is checked against the ACL lines in access. Unencrypted clients are unrestricted.
func secureMosquitto(s *lab.Site, p *lab.PKI, env []string, access ...string) *lab.Process {
	l := s.LAN.Lab
	l.T.Helper()
	acl := p.Path("acl")
	if err := os.WriteFile(acl, []byte("topic readwrite #\n"+strings.Join(access, "\n")+"\n"), 0o600); err != nil {
		l.T.Fatal(err)
	}
	return s.StartMosquittoWith(env, append([]string{"log_type notice", "acl_file " + acl},
		append(p.MosquittoListener(l.TLSBrokerAddress()), "require_certificate true", "use_identity_as_username true")...)...)
}

// A tlsEndpoint holds a broker's TLS address and the client credentials for it.
type tlsEndpoint struct {
	broker netip.AddrPort
	*lab.Credentials
}

// compareTLS runs a fan-out through the tunnel with and without TLS, and compares the link bytes. Every
// message must arrive intact, and the broker's gateway must count the messages of both runs.
func compareTLS(l *lab.Lab, gateways []*lab.Gateway, f lab.Trial, s tlsEndpoint) {
	t := l.T
	t.Helper()
	delivered, _ := gateways[1].Counted(f.Delivery)
	plain := l.RunTrial(f, "plain")
	over := f
	over.Broker, over.TLS = s.broker, s.Credentials
	m := l.RunTrial(over, "TLS")
	delivered += plain.Received + m.Received
	lab.WantCounted(t, gateways[1], f.Delivery, delivered)
	t.Logf("%v: TLS takes %.2f times the bytes", f, m.PerMessage()/plain.PerMessage())
	m.CompareWith(t, f.String()+", TLS against unencrypted", plain, tlsBytes*plain.PerMessage())
	if f.Typical != 0 {
		lab.WantBytes(t, f.String(), m.PerMessage(), 0, lab.MedianSlack*f.Typical)
	}
}

// connectionsTo returns the sorted local addresses of the clients' established connections to a server.
func connectionsTo(l *lab.Lab, server netip.AddrPort) []string {
	l.T.Helper()
	var all []string
	for line := range strings.Lines(l.Clients().LAN.Run("ss", "-Htn", "state", "established", "dst", server.String())) {
		all = append(all, strings.Fields(line)[2])
	}
	slices.Sort(all)
	return all
}
