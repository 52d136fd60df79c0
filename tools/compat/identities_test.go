package compat

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/porttest"
)

const (
	identityHubConfig = `key = "hub.key"
control = "hub.sock"
listen = %[1]q
peers_dir = "peers"
state_file = "state"
split = {}
terminate = { prefixes = ["10.2.0.10"] }
upstream = [{ server = ["10.2.0.10:1883"], to = %[2]q, server_name = "broker", ca = "ca" }]
enrol = { directory = "invitations", endpoint = %[1]q, pool = "10.98.0.0/16", routes = "10.2.0.0/24" }
`
	// identitySiteTables make the site terminate its devices' TLS, and report their certificates to the hub.
	identitySiteTables = `, to = "10.2.0.10:1883", certificate = "broker.crt", private_key = "broker.key", client_ca = "ca"`
)

// An identityFleet has a broker that greets each client with the name in its certificate.
//
//	device --TLS--> site ==tunnel==> hub --TLS with the device's identity--> broker
type identityFleet struct {
	*fleet
	ca *certtest.CA
}

func newIdentityFleet(t *testing.T, old *build) *identityFleet {
	p := &pair{dir: t.TempDir(), entry: porttest.Free(t), listen: porttest.Free(t)}
	f := &identityFleet{&fleet{pair: p}, certtest.NewCA(t, "ca")}
	leaf := f.ca.Issue(t, certtest.Leaf{Hosts: []string{"broker"}})
	certtest.Write(t, p.dir, "broker", leaf)
	writeFile(t, p.dir, "ca", string(certtest.PEM("CERTIFICATE", f.ca.Certificate.Raw)))
	secured := &tls.Config{Certificates: []tls.Certificate{leaf}, ClientCAs: f.ca.Pool(), ClientAuth: tls.RequireAndVerifyClientCert}
	broker := server(t, secured, func(c net.Conn) {
		if _, err := c.Read(make([]byte, 1)); err == nil {
			io.WriteString(c, c.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName)
		}
	})
	writeFile(t, p.dir, "site.toml", fmt.Sprintf(tlsSiteConfig, old.keygen(t, p.path("hub.key")), p.listen, p.entry, identitySiteTables)+"[split]\n")
	writeFile(t, p.dir, "hub.toml", fmt.Sprintf(identityHubConfig, p.listen, broker))
	f.command(t, old, "peer", "add", "site", "--fingerprint", old.keygen(t, p.path("site.key")), "--allowed", "10.99.0.1", "--reach", "10.2.0.10:1883")
	return f
}

// give runs a command that stores a new identity for a device, and returns the command's output.
func (f *identityFleet) give(t *testing.T, b *build, device string, command ...string) string {
	certificate, key := certtest.Write(t, f.dir, device, f.ca.Issue(t, certtest.Leaf{Name: device}))
	return f.command(t, b, append(command, "--certificate", certificate, "--key", key)...)
}

// greet returns an error unless the broker sees the device's own certificate.
func (f *identityFleet) greet(t *testing.T, device string) error {
	own, err := tls.LoadX509KeyPair(f.path(device+".crt"), f.path(device+".key"))
	must(t, err)
	if name, err := f.nameAtBroker(own); name != device {
		return fmt.Errorf("the broker has seen %q: %v", name, err)
	}
	return nil
}

// nameAtBroker connects with a device's certificate, if it has one, and returns the name in the one that the broker sees.
func (f *identityFleet) nameAtBroker(own ...tls.Certificate) (string, error) {
	client := &tls.Config{RootCAs: f.ca.Pool(), ServerName: "broker", Certificates: own}
	c, err := tls.DialWithDialer(&net.Dialer{Timeout: hangGuard}, "tcp", f.entry, client)
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(hangGuard))
	io.WriteString(c, "?")
	name, err := io.ReadAll(c)
	return string(name), err
}

// checkIdentities requires each build's hub to present the identities that the other build has stored, to the
// devices behind the other build's site.
func checkIdentities(t *testing.T, old, next *build) []string {
	f := newIdentityFleet(t, old)
	f.token = f.give(t, old, "sensor", "invite", "depot")
	f.requireFormat(t, "peers.identities/*.invitation", 1)
	var breaks report
	var devices []string
	for _, m := range []mix{{"upgrade", next, old}, {"rollback", old, next}} {
		for _, device := range []string{m.name + "-meter", m.name + "-pump"} {
			f.give(t, m.site, device, "identity", "add", "site")
			devices = append(devices, device)
		}
		f.requireFormat(t, "peers.identities/*.site", 1)
		hub, site := f.start(t, m.hub, "hub"), f.start(t, m.site, "site")
		site.awaitSplit(t)
		for _, device := range devices {
			breaks.add(m.name+": "+device, f.greet(t, device))
		}
		site.stop()
		hub.stop()
	}

	defer f.start(t, next, "hub").stop()
	breaks.add("joining with an old invitation", f.joiner(t, next)("depot"))
	for _, b := range []*build{old, next} {
		list := f.command(t, b, "identity", "list", "--json")
		if strings.Count(list, `"joined":true`) != len(devices)+1 || !strings.Contains(list, "sensor") {
			breaks.add("the list of identities", fmt.Errorf("%s has:\n%s", b.source, list))
		}
	}
	return breaks
}

// checkStrictIdentities requires each build's hub to honour the peer file in which the other build has reserved a
// site's only identity for its device.
func checkStrictIdentities(t *testing.T, old, next *build) []string {
	var breaks report
	for _, m := range []mix{{"upgrade", next, old}, {"rollback", old, next}} {
		f := newIdentityFleet(t, old)
		f.give(t, m.site, "meter", "identity", "add", "site")
		f.edit(t, "site", `client_ca = "ca"`, `client_auth = "request"`)
		f.command(t, m.site, "set", "--site", "site", "strict_identities=true")
		hub, site := f.start(t, m.hub, "hub"), f.start(t, m.site, "site")
		site.awaitSplit(t)
		breaks.add(m.name+": the device", f.greet(t, "meter"))
		if name, _ := f.nameAtBroker(); name != "" {
			breaks.add(m.name+": a guest without a certificate", fmt.Errorf("the broker has seen %q", name))
		}
		site.stop()
		hub.stop()
	}
	return breaks
}

// checkTLSSite requires next to use the peer file that old has written for a site that joined with --tls.
func checkTLSSite(t *testing.T, old, next *build) []string {
	f := newIdentityFleet(t, old)
	f.token = f.command(t, old, "invite", "depot", "--reach", "10.2.0.10:1883")
	join := f.joinerFrom(t, old, "testdata/jointls/main.go")
	hub := f.start(t, old, "hub")
	must(t, join("depot"))
	hub.stop()
	f.requireFormat(t, "peers/depot.toml", 3)

	var breaks report
	defer f.start(t, next, "hub").stop()
	breaks.add("repeating the join", join("depot"))
	if settings := f.command(t, next, "set", "--site", "depot"); !isStrict.MatchString(settings) {
		breaks.add("strict identities", fmt.Errorf("the site has:\n%s", settings))
	}
	return breaks
}

var isStrict = regexp.MustCompile(`strict_identities +true`)
