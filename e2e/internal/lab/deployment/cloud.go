//go:build linux

package deployment

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/sites"
)

// CloudDevices is how many devices get a certificate of their own. A benchmark has five and a trainer.
const CloudDevices = 6

// StartCloud starts the managed broker of a set-up, and returns the flags for init. The broker's
// host has no route to the sites.
func (l *Lab) StartCloud() (flags string) {
	port := "8883"
	if l.setup.Port == OtherPort {
		port = "443"
	}
	l.Cloud = StartCloudBroker(l.Hub.LAN, port, l.setup.Traffic != GetsCommands)
	l.Server, l.Route.Application = l.Cloud.backend, l.Cloud.Application()
	l.Cloud.PublishTo(l.Hub, l.pick("10.2.0.10", "fd00:2::10"))
	l.identities = map[string]CloudIdentity{}
	switch l.setup.Traffic {
	case SendsReadings:
		l.identities[sites.ClientID(0)] = l.Cloud.Register(strings.TrimRight(sites.ClientID(0), "0"))
	case SendsOverTLS:
		for i := range CloudDevices {
			l.identities[sites.ClientID(i)] = l.Cloud.Register(sites.ClientID(i))
		}
	}
	flags = "--broker mqtts://" + cloudName
	if l.setup.Port == OtherPort {
		flags += ":443 --broker-alpn " + cloudALPN + " --broker-ca " + l.Cloud.WriteCA()
	}
	return flags
}

// SiteCA returns the CA that join --tls has written.
func (l *Lab) SiteCA() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(l.Plant.Sh("cat /etc/sheaf/tls-ca.crt")))
	return pool
}

// DeviceTLS returns the settings of a device that has its own certificate for the managed broker.
func (l *Lab) DeviceTLS(id string, roots *x509.CertPool) *tls.Config {
	return &tls.Config{RootCAs: roots, ServerName: cloudName, Certificates: []tls.Certificate{l.identities[id].pair}}
}

// wantIdentitiesIsolated enrols a second site. It can log in with its own identity, at first only by presenting
// that certificate. It cannot log in as a device of the first site, even if it presents that device's certificate.
func (l *Lab) wantIdentitiesIsolated() {
	h := userhost.New(l.Lab, "neighbour")
	h.Peer = l.Hub
	h.Sh("install " + lab.Sheaf(l.T) + " /usr/bin/sheaf && echo 10.99.0.1 " + cloudName + " >>/etc/hosts")
	l.Hub.IP("link add wan1 type veth peer name wan0 netns "+h.Namespace,
		"link set wan1 up", "addr add 198.51.100.1/24 dev wan1")
	h.IP("link set wan0 up", "addr add 198.51.100.2/24 dev wan0", "route add default via 198.51.100.1")
	own := l.Cloud.Register("neighbour")
	l.Hub.Enrol("sheaf invite neighbour" + own.inviteFlags())
	h.Sh("sheaf join --tls " + l.Hub.Token)
	h.StartGateway("sheaf up")
	h.AwaitSplit("neighbour")

	const publish = "timeout 20 mosquitto_pub -q 1 -t x -m x -h " + cloudName + " -i "
	present := func(id CloudIdentity) string {
		return fmt.Sprintf(" -p 8883 --cafile /etc/sheaf/tls-ca.crt --cert %s --key %s", id.Certificate, id.Key)
	}
	device := sites.ClientID(0)
	h.Sh(publish + "neighbour" + present(own))
	h.WantOutput(publish+"neighbour", "exit [^0]")
	l.Hub.Sh("sheaf set --site neighbour strict_identities=false")
	h.Sh(publish + "neighbour")
	h.WantOutput(publish+device, "exit [^0]")
	h.WantOutput(publish+device+present(l.identities[device]), "exit [^0]")
	h.WantOutput("sheaf doctor", "(warn|FAIL) +reachability[^\n]*without a reply")
}
