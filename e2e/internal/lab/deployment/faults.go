//go:build linux

package deployment

import (
	"strings"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/userhost"
	"sheaf/internal/testbed/sites"
)

func closeReflectorPort(l *Lab) (*userhost.Host, string) {
	l.Plant.Sh("nft insert rule inet filter input tcp dport 4749 drop")
	l.connect(l.Route.Devices, "late").Send("late", 1, "in packet mode")
	return l.Plant, "split mode"
}

func stopBroker(l *Lab) (*userhost.Host, string) {
	l.Route.Application.Host.Finish(l.Server, true)
	l.attempt("")
	return l.Plant, "reachability"
}

func dropAtBroker(l *Lab) (*userhost.Host, string) {
	l.Route.Application.Host.Run("nft",
		"table inet closed { chain in { type filter hook input priority 0; meta l4proto tcp drop; }; }")
	l.attempt("")
	return l.Hub, "reachability"
}

func useForbiddenPort(l *Lab) (*userhost.Host, string) {
	l.attempt("-p 1884")
	return l.Hub, "reachability.*1884"
}

func useUninvitedAddress(l *Lab) (*userhost.Host, string) {
	from := l.pick("10.1.0.1", "fd00:1::1")
	l.attempt("-A " + from)
	return l.Hub, "reachability.*" + from
}

func closeForwardChain(l *Lab) (*userhost.Host, string) {
	l.Plant.Sh("nft flush chain inet filter forward")
	return l.Plant, "firewall"
}

func stopSiteForwarding(l *Lab) (*userhost.Host, string) { return stopForwarding(l, l.Plant) }

func stopHubForwarding(l *Lab) (*userhost.Host, string) { return stopForwarding(l, l.Hub) }

func stopForwarding(l *Lab, h *userhost.Host) (*userhost.Host, string) {
	// A change of the global setting also resets those of the single interfaces.
	global := l.pick("net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding")
	h.Sh("sed -i /forwarding=/d /etc/sysctl.d/90-sheaf.conf || true")
	h.Sysctl(global+"=1", global+"=0")
	return h, "forwarding"
}

func borrowIdentity(l *Lab) (*userhost.Host, string) {
	l.wantIdentitiesIsolated()
	return l.Hub, "upstream.*is not an identity of neighbour"
}

func removeIdentity(l *Lab) (*userhost.Host, string) {
	l.Hub.Sh("sheaf identity remove plant")
	l.attempt("-i " + sites.ClientID(0))
	l.Plant.WantOutput("sheaf doctor", "(warn|FAIL) +reachability[^\n]*without a reply")
	return l.Hub, "upstream.*no site has an identity"
}

// moveCloud points the broker's name at a host where nothing listens.
func moveCloud(l *Lab) (*userhost.Host, string) {
	l.Hub.Sh("echo 127.0.0.1 localhost " + cloudName + " >/etc/hosts")
	l.Hub.WantOutput("sheaf doctor", "FAIL +upstream +cannot connect")
	lab.Eventually(l.T, lab.HangGuard, func() string { // The gateway's resolver caches the hosts file.
		out := l.Hub.Sh("sheaf doctor '" + l.Route.Devices.Broker + "' || true")
		return lab.MissingUnless(strings.Contains(out, "refuses connections"), out)
	})
	l.attempt("")
	return l.Plant, "reachability"
}
