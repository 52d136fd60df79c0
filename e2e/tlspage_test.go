package e2e

import (
	"regexp"
	"strings"
	"testing"

	"sheaf/netstack/certtest"
)

// tlsExample returns the first TOML block in a section of the TLS page.
func tlsExample(t *testing.T, section string) string {
	m := regexp.MustCompile("(?s)```toml\n(.*?)```").FindStringSubmatch(pageSection(repositoryFile(t, "docs/tls.md"), section))
	if m == nil {
		t.Fatalf("the section %q has no example", section)
	}
	return m[1]
}

// TestTLSPageAfterReadme adds each example to the files that the README's commands have written.
func TestTLSPageAfterReadme(t *testing.T) {
	concurrently(t)
	const overTLS = "-p 8883 --cafile /etc/sheaf/ca.crt"
	atHub := tlsExample(t, "Terminate TLS in the gateway")
	onlyServer, _, _ := strings.Cut(atHub, "to =")
	for name, test := range map[string]struct{ hub, site, reach, flags string }{
		"hub":      {hub: atHub, site: onlyServer, reach: "8883", flags: overTLS},
		"site":     {site: tlsExample(t, "Terminate TLS at the site"), flags: overTLS},
		"upstream": {hub: tlsExample(t, "Connect to a managed broker"), flags: "-u site -P " + brokerPassword},
	} {
		t.Run(name, func(t *testing.T) {
			l := newSetupLab(t, ordinarySetup{broker: brokerOnHub, port: standardPort, clients: clientsOnGateway, ip: overIPv4})
			l.enrol()
			if name == "upstream" {
				l.hub.finish(l.server, true)
				startCloudBroker(l.hub.lan, "8883", false).publishTo(l.hub, "10.2.0.10")
			}
			if test.reach != "" {
				l.hub.sh("sheaf set reach+=10.99.0.1:" + test.reach)
			}
			l.addTLSExample(l.hub, test.hub, "server")
			l.addTLSExample(l.plant, test.site, "site")
			l.plant.awaitSplit("plant")
			l.plant.sh("timeout 20 mosquitto_pub -h 10.99.0.1 -q 1 -t x -m x " + test.flags)
		})
	}
}

// addTLSExample gives a gateway more tables, the CA and a certificate of that name, and restarts it.
func (l *setupLab) addTLSExample(h *freshHost, tables, name string) {
	certificate, key := certtest.Write(l.t, l.dir, name, l.ca.Issue(l.t, certtest.Leaf{Hosts: []string{"10.99.0.1"}}))
	h.sh("cp -p " + certificate + " /etc/sheaf/" + name + ".crt && cp -p " + key + " /etc/sheaf/" + name + ".key")
	h.sh("echo '" + string(certtest.PEM("CERTIFICATE", l.ca.Certificate.Raw)) + "' >/etc/sheaf/ca.crt")
	h.sh("cat >>/etc/sheaf/sheaf.toml <<'EOF'\n" + tables + "\nEOF")
	h.startGateway("sheaf up")
}
