//go:build linux

package deployment

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/sites"
)

// A Lab has the hosts of a Setup. Their firewalls start closed, and forwarding is off.
//
//	client ---- plant ~~~ CellularLink ~~~ hub ---- broker
//	10.1.0.10   192.0.2.1            192.0.2.2      10.2.0.10
//	fd00:1::10  fd00:ff::1           fd00:ff::2     fd00:2::10
type Lab struct {
	*lab.Lab
	setup      Setup
	Plant, Hub *userhost.Host
	CA         *certtest.CA

	// These are set by Enrol.
	Route  Route
	Server *lab.Process
	// Cloud is nil unless the broker is a managed one. identities holds its certificates by client ID.
	Cloud      *CloudBroker
	identities map[string]CloudIdentity
	// certificateFlags names the certificate of a broker with TLS for sheaf set.
	certificateFlags string
}

// A Route says how the devices at the site, and an application beside the broker, reach the broker.
type Route struct{ Devices, Application userhost.BrokerAccess }

// New creates the hosts of a set-up on a cellular link, and makes the test parallel.
func New(t *testing.T, s Setup) *Lab {
	lab.Require(t)
	siteProgram := lab.Sheaf(t)
	if s.Build == SlimBuild {
		siteProgram = lab.SlimSheaf(t)
	}
	lab.Parallel(t)
	return NewWith(t, s, siteProgram, lab.CellularLink)
}

// NewWith creates the hosts of a set-up with the given link, and the given program at the site.
func NewWith(t *testing.T, s Setup, siteProgram string, link lab.Link) *Lab {
	l := &Lab{Lab: lab.New(t, 0), setup: s, CA: certtest.NewCA(t, "CA")}
	l.Plant, l.Hub = userhost.NewGateways(l.Lab)
	l.Plant.Sh("install " + siteProgram + " /usr/bin/sheaf")
	l.Hub.Sh("install " + lab.Sheaf(t) + " /usr/bin/sheaf")
	for i, gw := range []*userhost.Host{l.Plant, l.Hub} {
		gw.DisableOffloads("wan0")
		gw.LAN = userhost.New(l.Lab, gw.Name+"-lan")
		address := l.pick("addr add 10.%d.0.%d/24 dev %s", "addr add fd00:%d::%d/64 dev %s")
		gw.IP("link add lan0 type veth peer name eth0 netns "+gw.LAN.Namespace,
			"link set lan0 up", fmt.Sprintf(address, i+1, 1, "lan0"))
		gw.LAN.IP("link set eth0 up", fmt.Sprintf(address, i+1, 10, "eth0"))
		if s.IP == OverIPv6 {
			gw.IP("addr flush dev wan0 scope global", fmt.Sprintf("addr add fd00:ff::%d/64 dev wan0", i+1))
		}
	}
	t.Cleanup(l.Relay(link))
	return l
}

// pick returns the text for the set-up's IP version.
func (l *Lab) pick(v4, v6 string) string {
	if l.setup.IP == OverIPv4 {
		return v4
	}
	return v6
}

// Port returns the broker's port.
func (l *Lab) Port() string {
	if l.setup.Traffic == SendsOverTLS {
		return map[BrokerPort]string{StandardPort: "8883", OtherPort: "443"}[l.setup.Port]
	}
	return map[BrokerPort]string{StandardPort: "1883", OtherPort: "31883"}[l.setup.Port]
}

// StartBroker runs mosquitto on all addresses of a host, and returns how a local application reaches it.
func (l *Lab) StartBroker(h *userhost.Host) (*lab.Process, userhost.BrokerAccess) {
	config := "user root\nallow_anonymous true\nlistener " + l.Port() + "\n"
	if l.setup.Traffic == SendsOverTLS {
		certificate, key := certtest.Write(l.T, l.Dir, "broker", l.CA.Issue(l.T, certtest.Leaf{
			Hosts: []string{"www.broker.test", "broker.test"},
			Until: time.Now().AddDate(1, 0, 0),
		}))
		config += fmt.Sprintf("certfile %s\nkeyfile %s\n", certificate, key)
		l.certificateFlags = " --certificate " + certificate + " --key " + key
	}
	p := h.Start("echo '" + config + "' >/run/broker.conf && exec mosquitto -c /run/broker.conf")
	p.AwaitOutput("running")
	return p, userhost.BrokerAccess{Host: h, From: "127.0.0.1", Broker: "127.0.0.1:" + l.Port()}
}

// MeasureControl returns what the traffic costs on the same link without a tunnel.
func (l *Lab) MeasureControl() int {
	server, application := l.StartBroker(l.Hub)
	bytes := l.Measure(Route{
		userhost.BrokerAccess{Host: l.Plant, From: l.pick("192.0.2.1", "fd00:ff::1"), Broker: l.publicBroker()},
		application,
	})
	l.Hub.Finish(server, true)
	// A firewall that interrupted the close would keep these connections alive, and doctor would report a bypass.
	l.Plant.AwaitOutput("ss -Htn | wc -l", `^0\n`)
	return bytes
}

// Enrol sets up the hub and the site, and pastes whatever their commands print.
func (l *Lab) Enrol() {
	for _, gw := range []*userhost.Host{l.Plant, l.Hub} {
		gw.Run("nft", `table inet filter {
			chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iifname lo accept; meta l4proto ipv6-icmp accept; }
			chain forward { type filter hook forward priority 0; policy drop; }
		}`)
	}
	broker := l.setUpHub()
	l.Route.Devices = userhost.BrokerAccess{Host: l.Plant.LAN, From: l.pick("10.1.0.10", "fd00:1::10"), Broker: broker}
	lan := " --subnet " + l.pick("10.1.0.0/24", "fd00:1::/64")
	switch l.setup.Clients {
	case ClientsOnGateway:
		lan = ""
		l.Route.Devices = userhost.BrokerAccess{Host: l.Plant, From: l.pick("10.99.0.2", "fd00:99::2"), Broker: broker}
		if l.setup.Broker == BrokerAdopted { // An unchanged program lets the kernel choose its address.
			l.Route.Devices.From = l.pick("0.0.0.0", "::")
		}
	case ClientsMapped:
		lan += " --map " + l.pick("10.128.0.0/16", "fd00:128::/48")
	}
	invite := lan
	join := ""
	for _, id := range l.identities {
		invite += id.inviteFlags()
	}
	if l.setup.TerminatesAtSite() {
		join = " --tls"
	}
	if l.Cloud != nil && !l.Cloud.wantsCertificate {
		l.Route.Devices.User = "site"
	}
	l.Join(invite, join)
	if l.setup.Broker == BrokerAdopted {
		l.openDirectPath()
		l.adopt()
	}
}

// Join invites and starts the site, with further flags for the two commands.
func (l *Lab) Join(inviteFlags, joinFlags string) {
	l.Hub.Enrol("sheaf invite plant" + inviteFlags)
	l.Plant.Enrol("sheaf join TOKEN --yes" + joinFlags)
	l.Plant.StartGateway("sheaf up")
	if l.setup.Broker == BrokerInSubnet && l.setup.Port == OtherPort {
		l.Hub.Sh("sheaf set protocols=mqtt@" + l.Port())
	}
	l.Plant.AwaitSplit("plant")
}

// setUpHub starts the broker and the hub, and returns the address at which sites find the broker.
func (l *Lab) setUpHub() (broker string) {
	host := l.Hub.LAN
	broker = net.JoinHostPort(l.pick("10.2.0.10", "fd00:2::10"), l.Port())
	flags := "--broker '" + broker + "'"
	switch l.setup.Broker {
	case BrokerInCloud:
		l.InitHub(l.StartCloud())
		port := "1883"
		if l.setup.TerminatesAtSite() {
			port = "8883"
		}
		return net.JoinHostPort(l.pick("10.99.0.1", "fd00:99::1"), port)
	case BrokerOnHub:
		host = l.Hub
		broker = net.JoinHostPort(l.pick("10.99.0.1", "fd00:99::1"), l.Port())
		flags = "--broker " + l.Port()
	case BrokerAdopted:
		host = l.Hub
		broker = l.publicBroker()
		flags = "--broker " + l.Port()
	case BrokerInSubnet:
		flags = "--subnet " + l.pick("10.2.0.0/24", "fd00:2::/64")
	}
	l.Server, l.Route.Application = l.StartBroker(host)
	l.InitHub(flags)
	return broker
}

// InitHub runs sheaf init on the hub, with further flags.
func (l *Lab) InitHub(flags string) {
	l.Hub.Enrol("sheaf init --metered --yes " + flags +
		l.pick(" --endpoint 192.0.2.2", " --endpoint fd00:ff::2 --pool fd00:99::/64"))
	l.Hub.StartGateway("sheaf up")
}

// clientTLS returns a client's TLS settings, or nil if it does not use TLS.
func (l *Lab) clientTLS(a userhost.BrokerAccess, id string) *tls.Config {
	switch {
	case l.setup.Traffic != SendsOverTLS:
		return nil
	case l.Cloud == nil:
		return &tls.Config{RootCAs: l.CA.Pool(), ServerName: "broker.test"}
	case a == l.Route.Application:
		return nil
	}
	return l.DeviceTLS(id, l.SiteCA())
}

// connect connects a client, over TLS if the set-up has it.
func (l *Lab) connect(a userhost.BrokerAccess, id string) *lab.MQTTClient {
	secure := l.clientTLS(a, id)
	return a.Connect(id, func(o *mqtt.ClientOptions) {
		open := o.CustomOpenConnectionFn
		o.SetCustomOpenConnectionFn(func(uri *url.URL, o mqtt.ClientOptions) (net.Conn, error) {
			conn, err := open(uri, o)
			if err == nil && secure != nil {
				conn = tls.Client(conn, secure)
			}
			return conn, err
		})
	})
}

// Measure returns the link's bytes while five devices connect and exchange 150 messages, one at a time.
// Every message must arrive.
func (l *Lab) Measure(r Route) int {
	const (
		rounds   = 30
		interval = 100 * time.Millisecond
	)
	load := sites.LoadNamed("5x10s")
	application := l.connect(r.Application, "application")
	application.SubscribeTo("site/#")
	before := l.SentBytes()
	var devices []*lab.MQTTClient
	var sources []sites.Source
	for i := range load.Devices {
		devices = append(devices, l.connect(r.Devices, sites.ClientID(i)))
		devices[i].SubscribeTo(sites.CommandTopic(i))
		sources = append(sources, load.Readings(i))
	}
	for range rounds {
		for i, device := range devices {
			next := time.Now().Add(interval)
			topic, body := sources[i]()
			from, to := device, application
			if l.setup.Traffic == GetsCommands {
				from = application
				to = device
				topic = sites.CommandTopic(i)
			}
			from.Send(topic, 1, string(body))
			to.Want(string(body))
			lab.SleepUntil(next)
		}
	}
	return l.SentBytes() - before
}

// attempt lets a device try in vain to publish, with further flags for mosquitto_pub.
func (l *Lab) attempt(flags string) {
	broker := netip.MustParseAddrPort(l.Route.Devices.Broker)
	l.Route.Devices.Host.WantOutput(
		fmt.Sprintf("timeout 10 mosquitto_pub -h %v -p %d -t x -m x %s", broker.Addr(), broker.Port(), flags),
		"exit [^0]",
	)
}
