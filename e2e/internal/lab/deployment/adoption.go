//go:build linux

package deployment

import (
	"net"
	"regexp"

	"sheaf/e2e/internal/lab/userhost"
)

// publicBroker returns the address at which devices reach a broker on the hub without the tunnel.
func (l *Lab) publicBroker() string {
	return net.JoinHostPort(l.pick("192.0.2.2", "fd00:ff::2"), l.Port())
}

// openDirectPath makes the site a router with NAT, and opens the broker's port at the hub.
func (l *Lab) openDirectPath() {
	l.Plant.Sysctl(l.pick("net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding") + "=1")
	l.Hub.Sh("nft add rule inet filter input iifname wan0 tcp dport " + l.Port() + " accept")
	l.Plant.LAN.IP("route add default via " + l.pick("10.1.0.1", "fd00:1::1"))
	l.Plant.Sh(`nft 'add rule inet filter forward iifname lan0 oifname wan0 accept; add rule inet filter forward iifname wan0 ct state established accept
		table inet nat { chain out { type nat hook postrouting priority 100; oifname wan0 masquerade; }; }'`)
}

var adoptCommand = regexp.MustCompile(`warn +bypass .*\n +fix: run "(sudo sheaf set --site plant \S+)"`)

// adopt lets a device connect as it did before sheaf. Both doctors must warn of it, until the command
// that the hub's doctor prints has been run.
func (l *Lab) adopt() {
	l.connect(l.Route.Devices, "unchanged").Send("before", 1, "beside the tunnel")
	l.Plant.WantOutput("sheaf doctor",
		`skip +reachability.*warn +bypass +1 connection .*sudo sheaf set '?adopt\+=`+regexp.QuoteMeta(l.publicBroker()))
	out := l.Hub.Sh("sheaf doctor || true")
	command := adoptCommand.FindStringSubmatch(out)
	if command == nil {
		l.T.Fatalf("doctor names no command:\n%s", out)
	}
	l.Hub.Enrol(command[1] + l.certificateFlags)
	if l.certificateFlags != "" {
		l.chooseSigning(true)
	}
	l.Plant.AwaitOutput("sheaf status --json", `"tunnel": *true`)
	for _, h := range []*userhost.Host{l.Plant, l.Hub} {
		h.AwaitOutput("sheaf doctor", "ok +bypass")
	}
}

// giveBack withdraws the adoption, so that the next device passes beside the tunnel again.
func giveBack(l *Lab) (*userhost.Host, string) {
	l.Hub.Sh("sheaf set --site plant 'adopt-=" + l.publicBroker() + "'")
	l.Plant.AwaitOutput(`(ip rule; ip -6 rule) | grep -c "dport `+l.Port()+`"`, `^0\n`)
	l.connect(l.Route.Devices, "late").Send("late", 1, "beside the tunnel")
	return l.Hub, "bypass"
}

// useUnknownLAN connects a device from a network that the hub does not know.
func useUnknownLAN(l *Lab) (*userhost.Host, string) {
	device := userhost.BrokerAccess{
		Host:   l.Plant.LAN,
		From:   l.pick("10.3.0.10", "fd00:3::10"),
		Broker: l.publicBroker(),
	}
	l.Plant.IP("addr add " + l.pick("10.3.0.1/24", "fd00:3::1/64") + " dev lan0")
	l.Plant.LAN.IP("addr add " + device.From + l.pick("/24", "/64") + " dev eth0")
	l.connect(device, "stray").Send("stray", 1, "beside the tunnel")
	return l.Plant, `bypass.*the hub does not know that LAN\n.*add-subnet NAME ` + l.pick("10.3.0.0/24", "fd00:3::/64")
}
