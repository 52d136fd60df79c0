package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"sheaf/internal/testbed/sites"
)

// cloudDevices is how many devices get a certificate of their own. A benchmark has five and a trainer.
const cloudDevices = 6

// startCloud starts the managed broker of a set-up, and returns the flags for init. The broker's
// host has no route to the sites.
func (l *setupLab) startCloud() (flags string) {
	port := "8883"
	if l.setup.port == otherPort {
		port = "443"
	}
	l.cloud = startCloudBroker(l.hub.lan, port, l.setup.traffic != getsCommands)
	l.server, l.route.application = l.cloud.backend, l.cloud.application()
	l.cloud.publishTo(l.hub, l.pick("10.2.0.10", "fd00:2::10"))
	l.identities = map[string]cloudIdentity{}
	switch l.setup.traffic {
	case sendsReadings:
		l.identities[sites.ClientID(0)] = l.cloud.register(strings.TrimRight(sites.ClientID(0), "0"))
	case sendsOverTLS:
		for i := range cloudDevices {
			l.identities[sites.ClientID(i)] = l.cloud.register(sites.ClientID(i))
		}
	}
	flags = "--broker mqtts://" + cloudName
	if l.setup.port == otherPort {
		flags += ":443 --broker-alpn " + cloudALPN + " --broker-ca " + l.cloud.writeCA()
	}
	return flags
}

// terminatesAtSite reports whether the site joins with --tls.
func (s ordinarySetup) terminatesAtSite() bool {
	return s.broker == brokerInCloud && s.traffic == sendsOverTLS
}

// siteCA returns the CA that join --tls has written.
func (l *setupLab) siteCA() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(l.plant.sh("cat /etc/sheaf/tls-ca.crt")))
	return pool
}

// deviceTLS returns the settings of a device that has its own certificate for the managed broker.
func (l *setupLab) deviceTLS(id string, roots *x509.CertPool) *tls.Config {
	return &tls.Config{RootCAs: roots, ServerName: cloudName, Certificates: []tls.Certificate{l.identities[id].pair}}
}

// wantIdentitiesIsolated enrols a second site. It can log in with its own identity, but not as a
// device of the first site, even if it presents that device's certificate.
func (l *setupLab) wantIdentitiesIsolated() {
	h := l.freshHost("neighbour")
	h.other = l.hub
	h.sh("install " + sheaf(l.t) + " /usr/bin/sheaf && echo 10.99.0.1 " + cloudName + " >>/etc/hosts")
	l.hub.ip("link add wan1 type veth peer name wan0 netns "+h.ns, "link set wan1 up", "addr add 198.51.100.1/24 dev wan1")
	h.ip("link set wan0 up", "addr add 198.51.100.2/24 dev wan0", "route add default via 198.51.100.1")
	own := l.cloud.register("neighbour")
	l.hub.enrol("sheaf invite neighbour" + own.inviteFlags())
	h.sh("sheaf join --tls " + l.hub.token)
	h.startGateway("sheaf up")
	h.awaitSplit("neighbour")

	const publish = "timeout 20 mosquitto_pub -q 1 -t x -m x -h " + cloudName + " -i "
	present := func(id cloudIdentity) string {
		return fmt.Sprintf(" -p 8883 --cafile /etc/sheaf/tls-ca.crt --cert %s --key %s", id.certificate, id.key)
	}
	device := sites.ClientID(0)
	h.sh(publish + "neighbour")
	h.sh(publish + "neighbour" + present(own))
	h.wantOutput(publish+device, "exit [^0]")
	h.wantOutput(publish+device+present(l.identities[device]), "exit [^0]")
	h.wantOutput("sheaf doctor", "warn +reachability[^\n]*without a reply")
}

func borrowIdentity(l *setupLab) (*freshHost, string) {
	l.wantIdentitiesIsolated()
	return l.hub, "upstream.*is not an identity of neighbour"
}

func removeIdentity(l *setupLab) (*freshHost, string) {
	l.hub.sh("sheaf identity remove plant")
	l.attempt("-i " + sites.ClientID(0))
	l.plant.wantOutput("sheaf doctor", "warn +reachability[^\n]*without a reply")
	return l.hub, "upstream.*no site has an identity"
}

// moveCloud points the broker's name at a host where nothing listens.
func moveCloud(l *setupLab) (*freshHost, string) {
	l.hub.sh("echo 127.0.0.1 localhost " + cloudName + " >/etc/hosts")
	l.hub.wantOutput("sheaf doctor", "FAIL +upstream +cannot connect")
	eventually(l.t, hangGuard, func() string { // The gateway's resolver caches the hosts file.
		out := l.hub.sh("sheaf doctor '" + l.route.devices.broker + "' || true")
		return missingUnless(strings.Contains(out, "refuses connections"), out)
	})
	l.attempt("")
	return l.plant, "reachability"
}
