package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// These limit the link bytes of TLS traffic that the gateways decrypt.
const (
	tlsBytes   = 1.2   // This is the steady-state ratio to an unencrypted delivery.
	tlsResumed = 940.0 // This is for one connection that is resumed, used once and closed.
)

// newKeyLog creates an empty key log on tmpfs and returns its path.
func (l *lab) newKeyLog() string {
	l.t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", namespaces)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { os.RemoveAll(dir) })
	path := filepath.Join(dir, "keylog")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		l.t.Fatal(err)
	}
	return path
}

// preloading returns the environment variables that make an OpenSSL program write a key log.
func (l *lab) preloading(keylog string) []string {
	l.t.Helper()
	library := filepath.Join(l.dir, "libsheafkeylog.so")
	l.command("make", "-C", "..", "preload", "PRELOAD="+library)
	return []string{"LD_PRELOAD=" + library, "SSLKEYLOGFILE=" + keylog}
}

// opening returns the tables that make the gateways decrypt connections to the servers. The gateway of the
// given site reads the key log, and erases it if empty is set.
func (l *lab) opening(at *site, keylog string, empty bool, servers ...netip.AddrPort) map[*site]string {
	var names []string
	for _, server := range servers {
		names = append(names, strconv.Quote(server.String()))
	}
	tables := map[*site]string{}
	for _, s := range l.sites {
		tables[s] = fmt.Sprintf("[[tls]]\nserver = [%s]\n", strings.Join(names, ", "))
	}
	tables[at] += fmt.Sprintf("keylog = %q\nempty = %v\n", keylog, empty)
	return tables
}

// secureBroker is where mosquitto listens for TLS.
func (l *lab) secureBroker() netip.AddrPort { return netip.AddrPortFrom(l.broker().host4, 8883) }

// secureMosquitto starts a broker with an unencrypted listener and a TLS listener. TLS clients must present a
// certificate, whose name is checked against the ACL lines in access. Unencrypted clients are unrestricted.
func (s *site) secureMosquitto(p *pki, env []string, access ...string) *process {
	l := s.lan.lab
	l.t.Helper()
	acl := p.path("acl")
	if err := os.WriteFile(acl, []byte("topic readwrite #\n"+strings.Join(access, "\n")+"\n"), 0o600); err != nil {
		l.t.Fatal(err)
	}
	return s.mosquittoWith(env, append([]string{"log_type notice", "acl_file " + acl},
		append(p.listener(l.secureBroker()), "require_certificate true", "use_identity_as_username true")...)...)
}

// listener returns the lines of mosquitto's configuration that have it listen for TLS.
func (p *pki) listener(at netip.AddrPort) []string {
	return []string{
		fmt.Sprintf("listener %d %s", at.Port(), at.Addr()),
		"cafile " + p.path("ca.pem"), "certfile " + p.path("server.pem"), "keyfile " + p.path("server.key"),
	}
}

// A secure holds a broker's TLS address and the client credentials for it.
type secure struct {
	broker netip.AddrPort
	*credentials
}

// compareTLS runs a fan-out through the tunnel with and without TLS, and compares the link bytes. Every
// message must arrive intact, and the broker's gateway must count the messages of both runs.
func (l *lab) compareTLS(gateways []*gateway, f trial, s secure) {
	t := l.t
	t.Helper()
	delivered, _ := gateways[1].told(f.delivery)
	plain := l.try(f, "plain")
	over := f
	over.broker, over.tls = s.broker, s.credentials
	m := l.try(over, "TLS")
	delivered += plain.Received + m.Received
	wantTold(t, gateways[1], f.delivery, delivered)
	t.Logf("%v: TLS takes %.2f times the bytes", f, m.perMessage()/plain.perMessage())
	m.compareWith(t, f.String()+", TLS against unencrypted", plain, tlsBytes*plain.perMessage())
	if f.typical != 0 {
		wantBytes(t, f.String(), m.perMessage(), 0, medianSlack*f.typical)
	}
}

// connections returns the sorted local addresses of the clients' established connections to a server.
func (l *lab) connections(server netip.AddrPort) []string {
	l.t.Helper()
	var all []string
	for line := range strings.Lines(l.clients().lan.run("ss", "-Htn", "state", "established", "dst", server.String())) {
		all = append(all, strings.Fields(line)[2])
	}
	slices.Sort(all)
	return all
}
