//go:build linux

package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/mqttclient"
)

// A certifiedDevice has an address and a client certificate of its own.
type certifiedDevice struct {
	name    string
	address netip.Addr
	tls     *tls.Config
	// isCopied is set if the hub should copy its certificate.
	isCopied bool
}

// A certificateLab has a slim site on a cellular link, and a mosquitto on the hub that knows its users by their
// certificates. An intermediate has issued those.
type certificateLab struct {
	*deployment.Lab
	chain   lab.Chain
	ca      *lab.DevicesCA
	devices []*certifiedDevice
	// lists has the revocation list of a second CA that the broker trusts.
	lists            []byte
	broker, observer *lab.Process
	round            int
}

// TestClientCertificates compares what the broker does with each kind of device, before and after sheaf is installed.
func TestClientCertificates(t *testing.T) {
	l := newCertificateLab(t)
	certificates := l.addDevices()
	l.startBroker(certificates["revoked"])
	control := l.fates(0)
	const want = "pump: own topic; valve: own topic; revoked: refused; expired: refused; trusted: own topic; unknown: refused; none: refused"
	if control != want+"; "+want {
		t.Fatalf("without sheaf, the fates are %s", control)
	}
	wantFates := func(when, want string, spare int) {
		t.Helper()
		if got := l.fates(spare); got != want {
			t.Errorf("%s, the fates are\n%s, want\n%s", when, got, want)
		}
	}

	l.AdoptFleet(l.chain.Flags() + l.ca.Flags())
	wantFates("at first", control, 1)
	wantFates("at the second visit", control, 0)

	l.Hub.StartGateway("sheaf up")
	l.Plant.StartGateway("sheaf up")
	l.Plant.AwaitOutput("sheaf status --json", `"tunnel": true`)
	l.devices = slices.DeleteFunc(l.devices, func(d *certifiedDevice) bool { return !d.isCopied })
	const served = "pump: own topic; valve: own topic"
	wantFates("after the restarts", served+"; "+served, 0)
	if s := l.Hub.Status().Adopted[0]; s.TLSAtSites != uint64(len(l.devices)) || len(s.TLSAtHub)+len(s.TLSEncrypted) > 0 {
		t.Errorf("the site has not ended the TLS of all proved certificates: %+v", s)
	}

	l.startBroker(certificates["valve"])
	const revoked = "pump: own topic; valve: refused"
	wantFates("after a revocation", revoked+"; "+revoked, 0)
}

func newCertificateLab(t *testing.T) *certificateLab {
	l := &certificateLab{Lab: deployment.New(t, deployment.Setup{
		Broker: deployment.BrokerOnHub, Port: deployment.StandardPort, Clients: deployment.ClientsInLAN, IP: deployment.OverIPv4,
		Traffic: deployment.SendsOverTLS, Build: deployment.SlimBuild,
	})}
	l.RouteFleet()
	l.chain = l.NewRSAChain(deployment.HubName)
	l.ca = l.DevicesCAOf(l.chain)
	return l
}

// addDevices adds each kind of device with both versions of TLS, and returns their certificates by name.
func (l *certificateLab) addDevices() map[string]tls.Certificate {
	trusted, tomorrow := certtest.NewCA(l.T, "second root"), time.Now().Add(24*time.Hour)
	root, err := os.ReadFile(l.chain.Authority)
	l.OrFatal(err)
	certtest.WriteFile(l.T, l.Dir+"/cas.crt", append(root, certtest.PEM("CERTIFICATE", trusted.Certificate.Raw)...))
	l.lists = certtest.PEM("X509 CRL", trusted.Revoke(l.T, tomorrow))
	certificates := map[string]tls.Certificate{
		"pump": l.ca.Issue("pump", tomorrow), "valve": l.ca.Issue("valve", tomorrow),
		"revoked": l.ca.Issue("revoked", tomorrow), "expired": l.ca.Issue("expired", time.Now().Add(-time.Minute)),
		"trusted": trusted.Issue(l.T, certtest.Leaf{Name: "trusted"}),
		"unknown": certtest.NewCA(l.T, "issuer").Issue(l.T, certtest.Leaf{Name: "unknown"}),
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for name := range strings.FieldsSeq("pump valve revoked expired trusted unknown none") {
			d := &certifiedDevice{name: name, address: netip.AddrFrom4([4]byte{10, 1, 0, byte(20 + len(l.devices))}), isCopied: name == "pump" || name == "valve"}
			d.tls, err = (&lab.Credentials{Authority: l.chain.Authority, Max: version}).Config("")
			l.OrFatal(err)
			d.tls.ServerName = deployment.HubName
			d.tls.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return new(certificates[name]), nil }
			l.Plant.LAN.IP(fmt.Sprintf("addr add %v/24 dev eth0", d.address))
			l.devices = append(l.devices, d)
		}
	}
	return certificates
}

// startBroker starts or restarts the broker, whose users may publish only below their own name.
func (l *certificateLab) startBroker(revoked tls.Certificate) {
	if l.broker != nil {
		l.Hub.Finish(l.observer, true)
		l.Hub.Finish(l.broker, true)
	}
	certtest.WriteFile(l.T, l.Dir+"/lists.crl", slices.Concat(l.lists, l.ca.RevocationList(revoked)))
	certtest.WriteFile(l.T, l.Dir+"/acl", []byte("topic read #\npattern write %u/#\n"))
	l.broker = l.StartBrokerWith(l.Hub, l.chain, "cafile "+l.Dir+"/cas.crt", "crlfile "+l.Dir+"/lists.crl", "acl_file "+l.Dir+"/acl",
		"require_certificate true", "use_identity_as_username true")
	l.observer = l.Hub.Start("exec stdbuf -oL mosquitto_sub -d -v -t '#'")
	l.observer.AwaitOutput("Subscribed")
}

// fates makes all devices visit the broker, and says what has become of each. Those whose certificate is not copied get
// some spare attempts.
func (l *certificateLab) fates(spare int) string {
	l.round++
	isIn := make([]bool, len(l.devices))
	var visits sync.WaitGroup
	for i, d := range l.devices {
		visits.Go(func() {
			isIn[i] = l.visit(d)
			for n := 0; n < spare && !isIn[i] && !d.isCopied; n++ {
				isIn[i] = l.visit(d)
			}
		})
	}
	visits.Wait()
	var all []string
	for i, d := range l.devices {
		fate := "refused"
		if isIn[i] {
			l.observer.AwaitOutput(d.name + "/" + l.tag(d))
			fate = "own topic"
		}
		if strings.Contains(l.observer.Log.String(), "admin/"+l.tag(d)) {
			fate = "any topic"
		}
		all = append(all, d.name+": "+fate)
	}
	return strings.Join(all, "; ")
}

// tag identifies a device's messages in the current round.
func (l *certificateLab) tag(d *certifiedDevice) string {
	return fmt.Sprintf("%v/%d/end", d.address, l.round)
}

// visit publishes to another user's topic and then to the device's own, and reports whether the device has got in.
func (l *certificateLab) visit(d *certifiedDevice) bool {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := l.Plant.LAN.Dial(d.address)(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, d.tls), nil
	}
	client, err := mqttclient.Connect(mqttclient.Options("tcp://192.0.2.2:8883", dial, d.address.String()).SetProtocolVersion(4))
	if err != nil {
		return false
	}
	defer client.Disconnect(1000)
	for _, user := range []string{"admin", d.name} {
		if err := mqttclient.Wait(client.Publish(user+"/"+l.tag(d), 1, false, "reading"), lab.HangGuard); err != nil {
			l.T.Errorf("%s at %v: %v", d.name, d.address, err)
		}
	}
	return true
}
