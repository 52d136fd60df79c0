//go:build linux

package deployment

import (
	"fmt"
	"strings"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
)

// This file sets up an existing fleet with TLS over IPv4, on hosts without firewalls.

// HubName is the name under which all hosts know the hub's public address.
const HubName = "gw.example.net"

// StartRSABroker runs mosquitto on a host. It has TLS with a certificate for name on port 8883, and no TLS on 1883.
func (l *Lab) StartRSABroker(h *userhost.Host, name string) lab.Chain {
	chain := l.NewRSAChain(name)
	l.StartBrokerWith(h, chain)
	return chain
}

// StartBrokerWith is like StartRSABroker for a given chain. The lines are added to the
// configuration of the TLS listener.
func (l *Lab) StartBrokerWith(h *userhost.Host, chain lab.Chain, lines ...string) *lab.Process {
	config := fmt.Sprintf("user root\nallow_anonymous true\nset_tcp_nodelay true\nlistener 1883\nlistener 8883\ncertfile %s\nkeyfile %s\n",
		chain.Certificate, chain.Key)
	p := h.Start("echo '" + config + strings.Join(lines, "\n") +
		"' >/run/broker.conf && exec mosquitto -c /run/broker.conf")
	p.AwaitOutput("running")
	return p
}

// RouteFleet makes the site a router with NAT, whose devices reach the hub's address without sheaf.
func (l *Lab) RouteFleet() {
	l.Plant.Sysctl("net.ipv4.ip_forward=1")
	l.Plant.Run("nft",
		"table ip nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }")
	l.Plant.LAN.IP("route add default via 10.1.0.1 congctl cubic")
}

// StartFleet is like RouteFleet, and also starts a broker on the hub.
func (l *Lab) StartFleet() lab.Chain {
	l.RouteFleet()
	return l.StartRSABroker(l.Hub, HubName)
}

// AdoptFleet adds sheaf to that fleet with the commands that a user would run. The flags are for sheaf set.
func (l *Lab) AdoptFleet(flags string) { l.AdoptFleetOn(8883, flags) }

// AdoptFleetOn is like AdoptFleet for a broker on any port.
func (l *Lab) AdoptFleetOn(port uint16, flags string) {
	l.InitHub("")
	l.Join(" --subnet 10.1.0.0/24", "")
	l.Hub.Sh(fmt.Sprintf("sheaf set adopt+=%s:%d%s", HubName, port, flags))
	l.Plant.AwaitOutput("sheaf status --json", `"tunnel": true`)
}
