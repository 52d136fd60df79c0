//go:build linux

package lab

import (
	"fmt"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"sheaf/engine/status"
)

// CellularLink is the WAN of the split mode tests.
var CellularLink = Link{Delay: 30 * time.Millisecond, Loss: 0.02, Rate: 4_000_000, Backlog: 200 * time.Millisecond}

// A SplitLab is a lab with two gateways in split mode, joined by CellularLink.
type SplitLab struct {
	*Lab
	Site, Hub *Gateway
}

// Split starts both gateways with the given keys in their [split] tables, and waits until they
// have agreed on split mode.
func (l *Lab) Split(o TunnelOptions, keys string) *SplitLab {
	l.T.Helper()
	tables := map[*Site]string{}
	for _, s := range l.Sites {
		tables[s] = o.Tables[s] + "[split]\n" + keys + "\n"
	}
	o.Tables = tables
	l.T.Cleanup(l.Relay(CellularLink))
	gateways := l.Tunnel(o)
	s := &SplitLab{l, gateways[0], gateways[1]}
	s.AwaitActive()
	return s
}

// SplitStatus returns what the gateway reports about split mode with its only peer.
func (g *Gateway) SplitStatus() status.Split {
	g.T.Helper()
	s := g.MustStatus().Peers[0].Split
	if s == nil {
		g.T.Fatalf("%s: the status has no split mode", g.Name)
	}
	return *s
}

// AwaitSplit waits until the gateway's status of split mode satisfies ok.
func (g *Gateway) AwaitSplit(want string, ok func(status.Split) bool) {
	g.T.Helper()
	Eventually(g.T, HangGuard, func() string {
		s := g.SplitStatus()
		return MissingUnless(ok(s), fmt.Sprintf("%s: want %s, got %+v", g.Name, want, s))
	})
}

// AwaitBoth calls AwaitSplit for both gateways.
func (l *SplitLab) AwaitBoth(want string, ok func(status.Split) bool) {
	l.T.Helper()
	l.Site.AwaitSplit(want, ok)
	l.Hub.AwaitSplit(want, ok)
}

// AwaitActive waits until both gateways use split mode.
func (l *SplitLab) AwaitActive() {
	l.T.Helper()
	l.AwaitBoth("split mode", func(s status.Split) bool { return s.Active })
}

// WantOpened checks that both gateways have split exactly n connections since they started.
func (l *SplitLab) WantOpened(n int) {
	l.T.Helper()
	l.AwaitBoth(fmt.Sprint(n, " connections opened"), func(s status.Split) bool {
		return s.Opened == uint64(n) && s.Overflowed == 0
	})
}

// WantReleased checks that both gateways have let go of all connections and their memory.
func (l *SplitLab) WantReleased() {
	l.T.Helper()
	l.AwaitBoth("no connections", func(s status.Split) bool {
		return s.Connections == 0 && s.LocalKeepalives == 0 && s.Reserved == 0
	})
}

// Device connects a client at the site, whose connection crosses the link.
func (l *SplitLab) Device(id string, adjust func(*mqtt.ClientOptions)) *MQTTClient {
	l.T.Helper()
	return l.Clients().LAN.ConnectMQTT(id, l.Clients().Host(5), l.BrokerAddress(), adjust)
}

// Observer subscribes beside the broker, so its connection does not cross the link.
func (l *SplitLab) Observer(filter string) *MQTTClient {
	l.T.Helper()
	c := l.Broker().LAN.ConnectMQTT("", l.Broker().Host4, l.BrokerAddress(), nil)
	c.SubscribeTo(filter)
	return c
}

// WantFanOuts runs small fan-outs whose publisher and subscribers are all at the site. Every message
// must arrive once and in order, over split connections.
func (l *SplitLab) WantFanOuts(fanouts ...FanOut) {
	l.T.Helper()
	const subscribers = 3
	opened := int(l.Site.SplitStatus().Opened)
	for _, f := range fanouts {
		f.PublisherAtSite = true
		f.Subscribers = subscribers
		f.Rate = 10
		f.Length = 2 * time.Second
		l.RunTrial(Trial{FanOut: f}, "split")
		opened += subscribers + 1
		l.WantOpened(opened)
	}
	l.WantReleased()
}
