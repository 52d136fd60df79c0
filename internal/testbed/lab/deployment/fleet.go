package deployment

import (
	"fmt"

	"sheaf/internal/testbed/lab"
	"sheaf/internal/testbed/lab/userhost"
)

// This file sets up an existing fleet with TLS over IPv4, on hosts without firewalls.

// HubName is the name under which all hosts know the hub's public address.
const HubName = "gw.example.net"

// StartRSABroker runs mosquitto on a host. It has TLS with a certificate for name on port 8883, and no TLS on 1883.
func (l *Lab) StartRSABroker(h *userhost.Host, name string) lab.RSAChain {
	chain := l.NewRSAChain(name)
	config := fmt.Sprintf("user root\nallow_anonymous true\nset_tcp_nodelay true\nlistener 1883\nlistener 8883\ncertfile %s\nkeyfile %s\n", chain.Certificate, chain.Key)
	h.Start("echo '" + config + "' >/run/broker.conf && exec mosquitto -c /run/broker.conf").AwaitOutput("running")
	return chain
}

// StartFleet makes the site a router with NAT, whose devices reach a broker on the hub without sheaf.
func (l *Lab) StartFleet() lab.RSAChain {
	l.Plant.Sysctl("net.ipv4.ip_forward=1")
	l.Plant.Run("nft", "table ip nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }")
	l.Plant.LAN.IP("route add default via 10.1.0.1 congctl cubic")
	return l.StartRSABroker(l.Hub, HubName)
}

// AdoptFleet adds sheaf to that fleet with the commands that a user would run. The flags are for sheaf set.
func (l *Lab) AdoptFleet(flags string) {
	l.InitHub("")
	l.Join(" --subnet 10.1.0.0/24", "")
	l.Hub.Sh("sheaf set adopt+=" + HubName + ":8883" + flags)
	l.Plant.AwaitOutput("sheaf status --json", `"tunnel": true`)
}
