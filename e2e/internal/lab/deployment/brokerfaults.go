//go:build linux

package deployment

import (
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/sites"
)

// This file has the faults of a broker that still accepts TCP connections.

// AllServed matches doctor's finding while the broker serves all devices.
const AllServed = `ok +reachability [^\n]* let \d+ clients in `

// newcomer is the identifier of the device that meets them. A managed broker's policy for the first device covers it.
var newcomer = sites.ClientID(0) + "-new"

// named matches the device in a finding.
var named = regexp.QuoteMeta(fmt.Sprintf("(%q)", newcomer))

func refuseLogin(l *Lab) {
	l.restartBroker("allow_anonymous false")
	l.Route.Devices.Host.WantOutput(l.publish(), "not authorised")
	l.wantObjection("refused the login of .*" + named + ".*not authorized")
	l.restartBroker("")
	l.wantRecovery()
}

func denyTopic(l *Lab) {
	l.Route.Application.Host.Sh("echo 'topic readwrite site/#' >/run/broker.acl")
	l.restartBroker("acl_file /run/broker.acl")
	l.Route.Devices.Host.WantOutput(l.publish()+" -V 5", "Not authorized")
	l.wantObjection("refused a message of .*" + named + ".*not authorized")
	l.restartBroker("")
	l.wantRecovery()
}

func fillBroker(l *Lab) {
	l.restartBroker("max_connections 1")
	l.connect(l.Route.Application, "application")
	l.Route.Devices.Host.WantOutput(l.publish(), "exit [^0]")
	l.wantObjection("hung up on .*without a reply")
	l.restartBroker("")
	l.wantRecovery()
}

func hangBroker(l *Lab) {
	l.signalBroker(syscall.SIGSTOP)
	device := l.Route.Devices.Host.Start(l.publish())
	l.wantObjection("did not answer .*no reply")
	l.signalBroker(syscall.SIGCONT)
	l.Route.Devices.Host.Finish(device, false)
	l.wantRecovery()
}

func withholdAcks(l *Lab) {
	device := l.connect(l.Route.Devices, newcomer)
	l.signalBroker(syscall.SIGSTOP)
	device.Publish("x", 1, false, "x")
	l.wantObjection(named + ".* 1 message unacknowledged")
	l.signalBroker(syscall.SIGCONT)
	l.wantNoObjection()
}

// publishForbidden uses a topic for which a managed broker hangs up.
func publishForbidden(l *Lab) {
	l.Route.Devices.Host.WantOutput(l.publish()+" -t '$forbidden'", "connection was lost")
	l.wantObjection("disconnected .*" + named + ".*instead of acknowledging")
	l.wantRecovery()
}

func shareIdentifier(l *Lab) {
	host := l.Route.Devices.Host
	line := "exec mosquitto_sub -t x" + l.deviceFlags(l.tlsFlags())
	first, second := host.Start(line), host.Start(line)
	l.wantObjection(named + ".*taking over each other's session")
	l.stop(second)
	l.wantNoObjection()
	l.stop(first)
}

// misuseTLS lets a device use TLS if the broker does not, and the reverse.
func misuseTLS(l *Lab) {
	if l.setup.Traffic == SendsOverTLS {
		l.loginWithoutTLS()
		l.wantObjection(named + ".*expects TLS")
	} else {
		l.Route.Devices.Host.WantOutput("mosquitto_pub -t x -m x"+l.deviceFlags(l.trust(l.CA)), "exit [^0]")
		l.wantObjection("the client uses TLS")
	}
	l.wantRecovery()
}

// loginWithoutTLS sends a CONNECT, and waits for the close. mosquitto_pub would turn TLS on for port 8883.
func (l *Lab) loginWithoutTLS() {
	device := l.Route.Devices
	c, err := device.Host.Dial(netip.MustParseAddr(device.From))(l.T.Context(), "tcp", device.Broker)
	l.OrFatal(err)
	defer c.Close()
	l.OrFatal(c.SetDeadline(time.Now().Add(lab.HangGuard)))
	connect := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	connect.ProtocolName = "MQTT"
	connect.ProtocolVersion = 4
	connect.ClientIdentifier = newcomer
	l.OrFatal(connect.Write(c))
	_, _ = io.Copy(io.Discard, c) // The broker may end it with a reset.
}

func (l *Lab) stop(p *lab.Process) {
	l.OrFatal(syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGKILL))
	<-p.Done
}

func (l *Lab) signalBroker(s syscall.Signal) { l.OrFatal(syscall.Kill(-l.Server.Cmd.Process.Pid, s)) }

// restartBroker runs the broker with one more line in its configuration.
func (l *Lab) restartBroker(line string) {
	h := l.Route.Application.Host
	h.Finish(l.Server, true)
	l.Server = h.Start("(cat /run/broker.conf; echo '" + line +
		"') >/run/changed.conf && exec mosquitto -c /run/changed.conf")
	l.Server.AwaitOutput("running")
}

// publish returns a command with which the device sends a message.
func (l *Lab) publish() string { return "mosquitto_pub -q 1 -t x -m x" + l.deviceFlags(l.tlsFlags()) }

func (l *Lab) deviceFlags(tlsFlags string) string {
	broker := netip.MustParseAddrPort(l.Route.Devices.Broker)
	flags := fmt.Sprintf(" -h %v -p %d -i %s%s", broker.Addr(), broker.Port(), newcomer, tlsFlags)
	if user := l.Route.Devices.User; user != "" {
		flags += " -u " + user + " -P " + userhost.BrokerPassword
	}
	return flags
}

// tlsFlags is clientTLS for mosquitto's clients.
func (l *Lab) tlsFlags() string {
	switch {
	case l.setup.Traffic != SendsOverTLS:
		return ""
	case l.Cloud == nil:
		return l.trust(l.CA)
	}
	path := filepath.Join(l.Dir, "site-ca.crt")
	id := l.identities[sites.ClientID(0)]
	l.Plant.Sh("cp /etc/sheaf/tls-ca.crt " + path)
	return " --insecure --cafile " + path + " --cert " + id.Certificate + " --key " + id.Key
}

// trust returns the flags that turn TLS on with a CA. The device dials an address,
// so it cannot check the broker's name.
func (l *Lab) trust(ca *certtest.CA) string {
	path := filepath.Join(l.Dir, "device-ca.crt")
	certtest.WriteFile(l.T, path, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	return " --insecure --cafile " + path
}

// wantObjection waits until doctor has a finding at both gateways.
func (l *Lab) wantObjection(finding string) {
	for _, h := range []*userhost.Host{l.Plant, l.Hub} {
		h.AwaitOutput("sheaf doctor", "(warn|FAIL) +reachability .*"+finding)
	}
}

// wantRecovery lets the device succeed, after which doctor must be content again.
func (l *Lab) wantRecovery() {
	l.Route.Devices.Host.Sh(l.publish())
	l.wantNoObjection()
}

func (l *Lab) wantNoObjection() {
	for _, h := range []*userhost.Host{l.Plant, l.Hub} {
		h.AwaitOutput("sheaf doctor", AllServed)
	}
}
