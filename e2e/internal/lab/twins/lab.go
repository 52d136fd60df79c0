//go:build linux

package twins

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// SiteName is the hub's name for the adopted site.
const SiteName = "plant"

var (
	hubAddress = netip.MustParseAddr("192.0.2.2")
	// link connects each site to the isp.
	link = lab.Link{Delay: 40 * time.Millisecond, Loss: 0.01, Rate: 1_000_000, Backlog: 500 * time.Millisecond}
)

// A Setup holds what tests vary.
type Setup struct {
	// Slim gives the adopted site the slim build.
	Slim bool
	// LegacyFirewall gives the adopted site's router the legacy iptables instead of nftables.
	LegacyFirewall bool
	// PacketMode turns split mode off. The hub then has no certificate, and passes TLS on as it is.
	PacketMode bool
	// TLSAtHub gives the broker's certificate a name that is not adopted. The hub then signs nothing for the site, and
	// ends the devices' TLS itself.
	TLSAtHub bool
}

// A Lab is the network that the package documentation draws.
type Lab struct {
	*lab.Lab
	setup            Setup
	Adopted, Control *Site
	// Gateway is the adopted site's router.
	Gateway, Hub *userhost.Host
	Broker       *Broker
	isp          *lab.Node
}

// New builds the network. The site has joined the hub, but the broker is not adopted yet.
func New(t *testing.T, s Setup) *Lab {
	l := &Lab{Lab: lab.New(t, 0), setup: s}
	l.isp = l.AddNode("isp")
	l.isp.Sysctl("net.ipv4.ip_forward=1")
	l.isp.Run("nft", `table ip isp {
		chain gap { type filter hook forward priority 0; }
		chain private { type filter hook forward priority 1; ip saddr 10.0.0.0/8 drop; }
	}`)
	l.Gateway = userhost.New(l.Lab, "adopted")
	l.Hub = userhost.New(l.Lab, "hub")
	l.Gateway.Peer = l.Hub
	l.Hub.Peer = l.Gateway
	l.Gateway.LAN = userhost.New(l.Lab, "adopted-lan")
	l.Adopted = l.addSite(l.Gateway.Node, l.Gateway.LAN.Node, netip.MustParseAddr("198.51.100.2"))
	l.Control = l.addSite(l.AddNode("control"), l.AddNode("control-lan"), netip.MustParseAddr("198.18.0.2"))
	if s.LegacyFirewall {
		l.Gateway.Sh(legacyFirewall)
	}
	l.plugIn(l.Hub.Node, hubAddress)
	broker := l.AddNode("broker")
	l.plugIn(broker, brokerAddress.Addr())
	l.Broker = startBroker(broker, s)
	l.enrol()
	return l
}

func (l *Lab) sites() []*Site { return []*Site{l.Adopted, l.Control} }

// plugIn connects a host to the isp with a cable.
func (l *Lab) plugIn(n *lab.Node, address netip.Addr) {
	n.IP("link add wan0 type veth peer name to-" + n.Name + " netns " + l.isp.Namespace)
	l.route(n, address)
}

// route gives addresses to a host's interface wan0 and to the isp's end of that link.
func (l *Lab) route(n *lab.Node, address netip.Addr) {
	router := netip.PrefixFrom(address, 24).Masked().Addr().Next()
	port := "to-" + n.Name
	l.isp.IP(fmt.Sprintf("addr add %v/24 dev %s", router, port),
		"link set "+port+" addrgenmode none", "link set "+port+" up")
	n.IP(fmt.Sprintf("addr add %v/24 dev wan0", address), "link set wan0 addrgenmode none", "link set wan0 up",
		fmt.Sprintf("route add default via %v congctl cubic", router))
	l.isp.DisableOffloads(port)
	n.DisableOffloads("wan0")
}

// enrol sets up the hub and the site, and pastes the firewall rules that their commands print.
func (l *Lab) enrol() {
	program := lab.Sheaf(l.T)
	if l.setup.Slim {
		program = lab.SlimSheaf(l.T)
	}
	l.Gateway.Sh("install " + program + " /usr/bin/sheaf")
	l.Hub.Sh("install " + lab.Sheaf(l.T) + " /usr/bin/sheaf")
	l.Hub.Enrol(fmt.Sprint("sheaf init --metered --yes --endpoint ", hubAddress))
	l.Hub.StartGateway("exec sheaf up")
	l.Hub.Enrol("sheaf invite " + SiteName + " --subnet 10.1.0.0/24 --map 10.128.0.0/16")
	l.Gateway.Enrol("sheaf join TOKEN --yes")
	l.Gateway.StartGateway("exec sheaf up")
	l.Gateway.AwaitSplit(SiteName)
	if l.setup.PacketMode {
		l.Hub.Sh("sheaf set split.enabled=false")
	}
}

// Adopt makes the hub adopt the broker, and returns what the command has printed. The command must succeed.
func (l *Lab) Adopt() string {
	command := fmt.Sprint("sheaf set adopt+=", brokerAddress)
	if !l.setup.PacketMode {
		command += " --certificate " + l.Broker.certificate + " --key " + l.Broker.key
	}
	return l.Hub.Sh(command)
}

// WantTLSEnded checks that the TLS of all devices has ended where the set-up makes it end, since the hub has started.
func (l *Lab) WantTLSEnded() {
	l.T.Helper()
	if l.setup.PacketMode {
		return
	}
	s := l.Hub.Status().Adopted[0]
	var atHub uint64
	for _, n := range s.TLSAtHub {
		atHub += n
	}
	wanted := s.TLSAtSites
	others := atHub
	if l.setup.TLSAtHub {
		wanted, others = others, wanted
	}
	if wanted < uint64(Devices) || others > 0 || len(s.TLSEncrypted) > 0 {
		l.T.Errorf("with %+v, the devices' TLS has ended in the wrong place: %+v", l.setup, s)
	}
}

// Paths counts the devices at the adopted site by the path on which their latest connection has reached the broker.
func (l *Lab) Paths() (tunnel, direct int) {
	for _, d := range l.Adopted.devices {
		switch sources := l.Broker.sourcesOf(d.id); {
		case len(sources) == 0:
		case sources[len(sources)-1] == l.Adopted.uplink:
			direct++
		default:
			tunnel++
		}
	}
	return tunnel, direct
}
