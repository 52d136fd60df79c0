package doctor

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
	_ "sheaf/internal/testbed/testenv"
	"sheaf/tools/sheaf/internal/clitest"
)

const adoptedAddress = "192.0.2.3:8883"

// newAdoptingHub returns the doctor of a running hub, of whose sites only plant has adopted the table's server.
func newAdoptingHub(t *testing.T, table config.Adoption) (*doctor, *bytes.Buffer) {
	out := new(bytes.Buffer)
	d := newFakeHost(t).doctor(t, out)
	d.running = &engine.Status{Adopted: []status.AdoptedServer{{Server: table.Server, Addresses: []netip.AddrPort{netip.MustParseAddrPort(adoptedAddress)}}}}
	d.cfg = &engine.Config{
		Adoptions: []config.Adoption{table},
		Peers:     []config.Peer{{Name: "other"}, {Name: "plant", Site: &config.Sites{Adopt: []string{table.Server}}}},
	}
	d.host.now = time.Now
	d.host.lookUp = func(_ context.Context, _, name string) ([]netip.Addr, error) {
		if address, ok := map[string]string{"mqtt.example.net": "::ffff:192.0.2.3", "www.example.net": "192.0.2.4"}[name]; ok {
			return []netip.Addr{netip.MustParseAddr(address)}, nil
		}
		return nil, &net.DNSError{Err: "no answer", IsNotFound: name != "slow.example.net"}
	}
	return d, out
}

func TestFurtherNamesWarnUntilTheOperatorDecides(t *testing.T) {
	const byName = "mqtt.example.net:8883"
	for _, c := range []struct {
		server, names string
		sign          *bool
		want          string
	}{
		{byName, "mqtt.example.net 192.0.2.3 localhost", nil, ""},
		{byName, "mqtt.example.net *.example.net", nil, "sheaf set --site plant adopt+=mqtt.example.net:8883 sign=true"},
		{byName, "mqtt.example.net *.example.net", new(true), ""},
		{byName, "mqtt.example.net *.example.net", new(false), ""},
		{adoptedAddress, "mqtt.example.net", nil, ""},
		{adoptedAddress, "www.example.net", nil, `also valid for "www.example.net"`},
		{adoptedAddress, "unknown.example.net", nil, `also valid for "unknown.example.net"`},
		{adoptedAddress, "slow.example.net", nil, "check this host's DNS"},
	} {
		d, out := newAdoptingHub(t, config.Adoption{Server: c.server, Sign: c.sign})
		d.checkSigning(t.Context(), &d.running.Adopted[0], certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{Hosts: strings.Fields(c.names)}).Leaf)
		if !strings.Contains(out.String(), c.want) || c.want == "" && out.Len() > 0 {
			t.Errorf("%+v: doctor prints %q, want %q", c, out, c.want)
		}
	}
}

func TestDoctorChecksTheDevicesCA(t *testing.T) {
	dir := t.TempDir()
	table := config.Adoption{Server: adoptedAddress, Copy: dir + "/copies/broker.pem"}
	issue := func(isCA bool, lifetime time.Duration) {
		key, template := certtest.NewKey(t), &x509.Certificate{NotAfter: time.Now().Add(lifetime), IsCA: isCA, BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		clitest.Must(t, err)
		table.ClientCA, table.ClientCAKey = certtest.Write(t, dir, "ca", tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key})
	}
	want := func(usesCopy bool, words ...string) {
		t.Helper()
		d, out := newAdoptingHub(t, table)
		d.running.Adopted[0].UsesCopy = usesCopy
		d.checkClientCA(&d.running.Adopted[0])
		clitest.WantWords(t, out.String(), words...)
	}
	issue(true, 2*expiryWarning)
	ca, err := setkeys.ClientCAFiles(table).ReadOriginal(nil)
	clitest.Must(t, err)
	_, err = setkeys.ClientCAFiles(table).WriteCopy(ca)
	clitest.Must(t, err)
	want(true, "ok adoption", "ca.crt is valid until")
	issue(true, expiryWarning/2)
	want(true, "warn adoption", "the gateway's copy has not", "sheaf up --certificates")
	want(false, "warn adoption", "ca.crt expires on")
	issue(true, -time.Hour)
	want(false, "FAIL adoption", "ca.crt expired on")
	issue(false, 2*expiryWarning)
	want(false, "warn adoption", "not a CA's")
	clitest.Must(t, os.Remove(table.ClientCAKey))
	want(true, "warn adoption", "is missing", "--unset client_ca")
}

// A pickyHub completes handshakes from its own address, and from others with the given outcome.
type pickyHub status.Outcome

func (h pickyHub) TryTLS(_ context.Context, client netip.Addr, _ netip.AddrPort, _ string) (status.Trial, error) {
	if client.IsValid() {
		return status.Trial{Outcome: status.Outcome(h)}, nil
	}
	return status.Trial{Outcome: status.OutcomeConnected}, nil
}

func TestDeviceAddressesAreTestedWithAHandshake(t *testing.T) {
	for outcome, want := range map[status.Outcome][]string{
		status.OutcomeConnected: {"ok broker"},
		status.OutcomeSilent:    {"warn broker device_addresses is on", "10.128.0.1", "--site plant adopt+=" + adoptedAddress + " device_addresses=false"},
	} {
		d, out := newAdoptingHub(t, config.Adoption{Server: adoptedAddress, DeviceAddresses: true})
		a := &d.running.Adopted[0]
		a.OnHost = a.Addresses
		d.running.Peers = []status.Peer{{Up: true, Allowed: []string{"10.5.0.0/24"}}, {Up: true, Allowed: []string{"10.128.0.0/24"}, Servers: a.Addresses}}
		d.checkDeviceAddresses(t.Context(), pickyHub(outcome), a)
		clitest.WantWords(t, out.String(), want...)
	}
}
