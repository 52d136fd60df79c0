package e2e

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/internal/testbed/sites"
	"sheaf/netstack/certtest"
)

// A setupLab has the hosts of an ordinarySetup. Their firewalls start closed, and forwarding is off.
//
//	client ---- plant ~~~ cellularLink ~~~ hub ---- broker
//	10.1.0.10   192.0.2.1            192.0.2.2      10.2.0.10
//	fd00:1::10  fd00:ff::1           fd00:ff::2     fd00:2::10
type setupLab struct {
	*lab
	setup      ordinarySetup
	plant, hub *freshHost
	ca         *certtest.CA

	// These are set by enrol.
	route  setupRoute
	server *process
	// cloud is nil unless the broker is a managed one. identities holds its certificates by client ID.
	cloud      *cloudBroker
	identities map[string]cloudIdentity
}

// A setupRoute says how the devices at the site, and an application beside the broker, reach the broker.
type setupRoute struct{ devices, application brokerAccess }

func newSetupLab(t *testing.T, s ordinarySetup) *setupLab {
	siteProgram := sheaf(t)
	if s.build == slimBuild {
		siteProgram = slimSheaf(t)
	}
	sideBySide(t)
	return buildSetupLab(t, s, siteProgram, cellularLink)
}

func buildSetupLab(t *testing.T, s ordinarySetup, siteProgram string, link wire) *setupLab {
	l := &setupLab{lab: newLab(t, 0), setup: s, ca: certtest.NewCA(t, "CA")}
	l.plant, l.hub = l.freshGateways()
	l.plant.sh("install " + siteProgram + " /usr/bin/sheaf")
	l.hub.sh("install " + sheaf(t) + " /usr/bin/sheaf")
	for i, gw := range []*freshHost{l.plant, l.hub} {
		gw.plain("wan0")
		gw.lan = l.freshHost(gw.name + "-lan")
		address := l.pick("addr add 10.%d.0.%d/24 dev %s", "addr add fd00:%d::%d/64 dev %s")
		gw.ip("link add lan0 type veth peer name eth0 netns "+gw.lan.ns, "link set lan0 up", fmt.Sprintf(address, i+1, 1, "lan0"))
		gw.lan.ip("link set eth0 up", fmt.Sprintf(address, i+1, 10, "eth0"))
		if s.ip == overIPv6 {
			gw.ip("addr flush dev wan0 scope global", fmt.Sprintf("addr add fd00:ff::%d/64 dev wan0", i+1))
		}
	}
	t.Cleanup(l.relay(link))
	return l
}

// pick returns the text for the set-up's IP version.
func (l *setupLab) pick(v4, v6 string) string {
	if l.setup.ip == overIPv4 {
		return v4
	}
	return v6
}

func (l *setupLab) port() string {
	if l.setup.traffic == sendsOverTLS {
		return map[brokerPort]string{standardPort: "8883", otherPort: "443"}[l.setup.port]
	}
	return map[brokerPort]string{standardPort: "1883", otherPort: "31883"}[l.setup.port]
}

// startBroker runs mosquitto on all addresses of a host, and returns how a local application reaches it.
func (l *setupLab) startBroker(h *freshHost) (*process, brokerAccess) {
	config := "user root\nallow_anonymous true\nlistener " + l.port() + "\n"
	if l.setup.traffic == sendsOverTLS {
		certificate, key := certtest.Write(l.t, l.dir, "broker", l.ca.Issue(l.t, certtest.Leaf{Hosts: []string{"broker.test"}}))
		config += fmt.Sprintf("certfile %s\nkeyfile %s\n", certificate, key)
	}
	p := h.begin("echo '" + config + "' >/run/broker.conf && exec mosquitto -c /run/broker.conf")
	h.await(p, "running")
	return p, brokerAccess{host: h, from: "127.0.0.1", broker: "127.0.0.1:" + l.port()}
}

// measureControl returns what the traffic costs on the same link without a tunnel.
func (l *setupLab) measureControl() int {
	server, application := l.startBroker(l.hub)
	defer l.hub.finish(server, true)
	broker := net.JoinHostPort(l.pick("192.0.2.2", "fd00:ff::2"), l.port())
	return l.measure(setupRoute{brokerAccess{host: l.plant, from: l.pick("192.0.2.1", "fd00:ff::1"), broker: broker}, application})
}

// enrol sets up the hub and the site, and pastes whatever their commands print.
func (l *setupLab) enrol() {
	for _, gw := range []*freshHost{l.plant, l.hub} {
		gw.run("nft", `table inet filter {
			chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iifname lo accept; meta l4proto ipv6-icmp accept; }
			chain forward { type filter hook forward priority 0; policy drop; }
		}`)
	}
	broker := l.setUpHub()
	l.route.devices = brokerAccess{host: l.plant.lan, from: l.pick("10.1.0.10", "fd00:1::10"), broker: broker}
	lan := " --subnet " + l.pick("10.1.0.0/24", "fd00:1::/64")
	switch l.setup.clients {
	case clientsOnGateway:
		lan = ""
		l.route.devices = brokerAccess{host: l.plant, from: l.pick("10.99.0.2", "fd00:99::2"), broker: broker}
	case clientsMapped:
		lan += " --map " + l.pick("10.128.0.0/16", "fd00:128::/48")
	}
	invite, join := lan, ""
	for _, id := range l.identities {
		invite += id.inviteFlags()
	}
	if l.setup.terminatesAtSite() {
		join = " --tls"
	}
	if l.cloud != nil && !l.cloud.wantsCertificate {
		l.route.devices.user = "site"
	}
	l.join(invite, join)
}

// join invites and starts the site, with further flags for the two commands.
func (l *setupLab) join(inviteFlags, joinFlags string) {
	l.hub.enrol("sheaf invite plant" + inviteFlags)
	l.plant.enrol("sheaf join TOKEN --yes" + joinFlags)
	l.plant.startGateway("sheaf up")
	if l.setup.broker == brokerInSubnet && l.setup.port == otherPort {
		l.hub.sh("sheaf set protocols=mqtt@" + l.port())
	}
	l.plant.awaitSplit("plant")
}

// awaitSplit waits until the site of that name has its hub's settings, and uses split mode.
func (h *freshHost) awaitSplit(name string) {
	eventually(h.lab.t, hangGuard, func() string {
		list := h.other.sh("sheaf peer list")
		split := h.status().Peers[0].Split
		return missingUnless(regexp.MustCompile(name+` .* current`).MatchString(list) && split != nil && split.Active, list)
	})
}

// setUpHub starts the broker and the hub, and returns the address at which sites find the broker.
func (l *setupLab) setUpHub() (broker string) {
	host := l.hub.lan
	broker = net.JoinHostPort(l.pick("10.2.0.10", "fd00:2::10"), l.port())
	flags := "--broker '" + broker + "'"
	switch l.setup.broker {
	case brokerInCloud:
		l.initHub(l.startCloud())
		port := "1883"
		if l.setup.terminatesAtSite() {
			port = "8883"
		}
		return net.JoinHostPort(l.pick("10.99.0.1", "fd00:99::1"), port)
	case brokerOnHub:
		host = l.hub
		broker = net.JoinHostPort(l.pick("10.99.0.1", "fd00:99::1"), l.port())
		flags = "--broker " + l.port()
	case brokerInSubnet:
		flags = "--subnet " + l.pick("10.2.0.0/24", "fd00:2::/64")
	}
	l.server, l.route.application = l.startBroker(host)
	l.initHub(flags)
	return broker
}

func (l *setupLab) initHub(flags string) {
	l.hub.enrol("sheaf init --metered --yes " + flags + l.pick(" --endpoint 192.0.2.2", " --endpoint fd00:ff::2 --pool fd00:99::/64"))
	l.hub.startGateway("sheaf up")
}

// clientTLS returns a client's TLS settings, or nil if it does not use TLS.
func (l *setupLab) clientTLS(a brokerAccess, id string) *tls.Config {
	switch {
	case l.setup.traffic != sendsOverTLS:
		return nil
	case l.cloud == nil:
		return &tls.Config{RootCAs: l.ca.Pool(), ServerName: "broker.test"}
	case a == l.route.application:
		return nil
	}
	return l.deviceTLS(id, l.siteCA())
}

// connect connects a client, over TLS if the set-up has it.
func (l *setupLab) connect(a brokerAccess, id string) *pahoClient {
	secure := l.clientTLS(a, id)
	return a.connect(id, func(o *mqtt.ClientOptions) {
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

// measure returns the link's bytes while five devices connect and exchange 150 messages, one at a time.
// Every message must arrive.
func (l *setupLab) measure(r setupRoute) int {
	const rounds, interval = 30, 100 * time.Millisecond
	load := sites.LoadNamed("5x10s")
	application := l.connect(r.application, "application")
	application.subscribe("site/#")
	before := l.sentBytes()
	var devices []*pahoClient
	var sources []sites.Source
	for i := range load.Devices {
		devices = append(devices, l.connect(r.devices, sites.ClientID(i)))
		devices[i].subscribe(sites.CommandTopic(i))
		sources = append(sources, load.Readings(i))
	}
	for range rounds {
		for i, device := range devices {
			next := time.Now().Add(interval)
			topic, body := sources[i]()
			from, to := device, application
			if l.setup.traffic == getsCommands {
				from, to, topic = application, device, sites.CommandTopic(i)
			}
			from.publish(topic, 1, string(body))
			to.want(string(body))
			sleepUntil(next)
		}
	}
	return l.sentBytes() - before
}

// attempt lets a device try in vain to publish, with further flags for mosquitto_pub.
func (l *setupLab) attempt(flags string) {
	broker := netip.MustParseAddrPort(l.route.devices.broker)
	l.route.devices.host.wantOutput(fmt.Sprintf("timeout 10 mosquitto_pub -h %v -p %d -t x -m x %s", broker.Addr(), broker.Port(), flags), "exit [^0]")
}
