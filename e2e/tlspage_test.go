//go:build linux

package e2e

import (
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/deployment"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
)

// TestTLSPageAfterNewBroker adds each example to the files that the set-up of a new broker has written.
func TestTLSPageAfterNewBroker(t *testing.T) {
	lab.ParallelUnlimited(t)
	const overTLS = "-p 8883 --cafile /etc/sheaf/ca.crt"
	atHub := lab.RepositoryFile(t, "examples/tls/at-hub.toml")
	onlyServer, _, _ := strings.Cut(atHub, "\nto =")
	for name, test := range map[string]struct{ hub, site, reach, flags string }{
		"hub":      {hub: atHub, site: onlyServer, reach: "8883", flags: overTLS},
		"site":     {site: lab.RepositoryFile(t, "examples/tls/at-site.toml"), flags: overTLS},
		"upstream": {hub: lab.RepositoryFile(t, "examples/tls/upstream.toml"), flags: "-u site -P " + userhost.BrokerPassword},
	} {
		t.Run(name, func(t *testing.T) {
			l := deployment.New(t, deployment.Setup{Broker: deployment.BrokerOnHub, Port: deployment.StandardPort, Clients: deployment.ClientsOnGateway, IP: deployment.OverIPv4})
			l.Enrol()
			if name == "upstream" {
				l.Hub.Finish(l.Server, true)
				deployment.StartCloudBroker(l.Hub.LAN, "8883", false).PublishTo(l.Hub, "10.2.0.10")
			}
			if test.reach != "" {
				l.Hub.Sh("sheaf set reach+=10.99.0.1:" + test.reach)
			}
			addTLSExample(l, l.Hub, test.hub, "server")
			addTLSExample(l, l.Plant, test.site, "site")
			l.Plant.AwaitSplit("plant")
			l.Plant.Sh("timeout 20 mosquitto_pub -h 10.99.0.1 -q 1 -t x -m x " + test.flags)
		})
	}
}

// addTLSExample gives a gateway more tables, the CA and a certificate of that name, and restarts it.
func addTLSExample(l *deployment.Lab, h *userhost.Host, tables, name string) {
	certificate, key := certtest.Write(l.T, l.Dir, name, l.CA.Issue(l.T, certtest.Leaf{Hosts: []string{"10.99.0.1"}}))
	h.Sh("cp -p " + certificate + " /etc/sheaf/" + name + ".crt && cp -p " + key + " /etc/sheaf/" + name + ".key")
	h.Sh("echo '" + string(certtest.PEM("CERTIFICATE", l.CA.Certificate.Raw)) + "' >/etc/sheaf/ca.crt")
	h.Sh("cat >>/etc/sheaf/sheaf.toml <<'EOF'\n" + tables + "\nEOF")
	h.StartGateway("sheaf up")
}
