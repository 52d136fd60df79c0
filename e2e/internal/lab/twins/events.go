//go:build linux

package twins

import (
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"sheaf/e2e/internal/lab/userhost"
)

// Gap takes the coverage of both sites away for a time.
func (l *Lab) Gap(length time.Duration) {
	for _, s := range l.sites() {
		l.isp.Run("nft", fmt.Sprintf(
			"add rule ip isp gap iifname to-%s drop; add rule ip isp gap oifname to-%[1]s drop",
			s.router.Name))
	}
	time.Sleep(length)
	l.isp.Run("nft", "flush chain ip isp gap")
}

// Crash kills the gateway of a host.
func (l *Lab) Crash(h *userhost.Host) {
	h.Gateway.Stop(syscall.SIGKILL)
	h.Gateway = nil
}

// ReloadFirewalls loads both routers' saved rules, which lack those that were pasted for the tunnel.
func (l *Lab) ReloadFirewalls() {
	for _, s := range l.sites() {
		s.router.Run("nft", firewall)
	}
}

// CheckReversePaths makes both routers drop the packets whose source they would not route back the same way.
func (l *Lab) CheckReversePaths() {
	for _, s := range l.sites() {
		s.router.Run("nft", "table inet guard { chain paths { type filter hook prerouting priority 10; "+
			"iifname != lo fib saddr . mark . iif oif missing drop; }; }")
	}
}

// BanHub makes the broker's firewall reset all of the hub's connections.
func (b *Broker) BanHub() {
	b.node.Run("nft", fmt.Sprintf(
		"table ip guard { chain in { type filter hook input priority 0; ip saddr %v meta l4proto tcp reject with tcp reset; }; }",
		hubAddress))
}

// TurnHubAway accepts the hub's new connections and closes them at once, as a proxy with a list of addresses does.
func (b *Broker) TurnHubAway() {
	proxy := netip.AddrPortFrom(brokerAddress.Addr(), 8884)
	listener := b.node.Listen(proxy)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	b.node.Run("nft", fmt.Sprintf(
		"table ip guard { chain in { type nat hook prerouting priority -100; ip saddr %v tcp dport %d dnat to %v; }; }",
		hubAddress, brokerAddress.Port(), proxy))
}

// AdmitHub ends a ban or a limit.
func (b *Broker) AdmitHub() { b.node.Run("nft", "delete table ip guard") }

// LimitConnections makes the broker's firewall allow each address enough connections for one site. Other sites then
// take all of the hub's share but the given number.
func (l *Lab) LimitConnections(left int) {
	const limit = Devices + 2
	l.Broker.node.Run("nft", fmt.Sprintf(`table ip guard {
		set each { type ipv4_addr; flags dynamic; }
		chain in { type filter hook input priority 0; meta l4proto tcp ct state new add @each { ip saddr ct count over %d } reject with tcp reset; }
	}`, limit))
	for i := range limit - left {
		l.Hub.ConnectMQTT(fmt.Sprint("other-site-", i), hubAddress, plainAddress, nil)
	}
}
