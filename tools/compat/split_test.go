package compat

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/internal/testbed/mqttclient"
	"sheaf/internal/testbed/released"
)

// checkSplit connects the two builds in split mode, in both roles and over both encrypted transports.
func checkSplit(t *testing.T, old, next *build) []string {
	if !old.isAtLeast("0.2.0") {
		return nil
	}
	var breaks report
	for _, transport := range []string{"quic", "tls"} {
		for _, m := range mixes(old, next) {
			name := m.name + " over " + transport
			p := newPair(t, old, next, transport)
			p.edit(t, "hub", p.server, server(t, nil, echoAsBroker))
			p.extend(t, "hub", "[split]\n")
			p.extend(t, "site", "[split]\n")
			hub, site := p.start(t, m.hub, "hub"), p.start(t, m.site, "site")
			site.awaitSplit(t)
			breaks.add(name, exchange(p.entry))
			breaks.add(name+": an MQTT session", session(p.entry))
			if s := site.status(t).Peers[0].Split; s.Opened != exchangeConnections+1 || s.PingsAnswered != 1 {
				breaks.add(name+": split connections", fmt.Errorf("the site has %+v", s))
			}
			site.stop()
			hub.stop()
		}
	}
	return breaks
}

// echoAsBroker answers a CONNECT and a PINGREQ, and sends every other MQTT packet back.
func echoAsBroker(c net.Conn) {
	for {
		p, err := packets.ReadPacket(c)
		if err != nil {
			return
		}
		switch p.(type) {
		case *packets.ConnectPacket:
			p = packets.NewControlPacket(packets.Connack)
		case *packets.PingreqPacket:
			p = packets.NewControlPacket(packets.Pingresp)
		}
		p.Write(c)
	}
}

// session connects as an MQTT client, pings and publishes. It then half-closes the connection,
// and waits for the broker to close it.
func session(address string) error {
	c, err := net.DialTimeout("tcp", address, hangGuard)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(hangGuard))
	connect := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	connect.ProtocolName, connect.ProtocolVersion, connect.ClientIdentifier, connect.Keepalive = "MQTT", 4, "meter", 60
	err = errors.Join(
		connect.Write(c), mqttclient.Expect[*packets.ConnackPacket](c),
		packets.NewControlPacket(packets.Pingreq).Write(c), mqttclient.Expect[*packets.PingrespPacket](c),
		echo(c, []byte("21.5")), c.(*net.TCPConn).CloseWrite(),
	)
	if err != nil {
		return err
	}
	if rest, err := io.ReadAll(c); err != nil || len(rest) > 0 {
		return fmt.Errorf("the connection ended with %x, %v", rest, err)
	}
	return nil
}

// A gateway with a [split] table carries traffic in packet mode with a release that has no split
// mode, and its status says why.
func TestSplitFallsBackToPacketMode(t *testing.T) {
	requireAllReleases(t)
	const why = "the peer runs an older release (wire version 6)"
	r := release{commit: "789a015"}
	old, tree := compile(t, r, released.Checkout(t, r.commit)), compile(t, release{}, "../..")
	for role, builds := range map[string][2]*build{"site": {old, tree}, "hub": {tree, old}} {
		t.Run("new "+role, func(t *testing.T) {
			p := newPair(t, old, tree, "quic")
			p.extend(t, role, "[split]\n")
			g := p.start(t, builds[0], "hub")
			site, err := p.connect(t, builds[1])
			must(t, err)
			if role == "site" {
				g = site
			}
			if s := g.status(t).Peers[0].Split; s.Active || s.Opened != 0 || s.Why != why {
				t.Errorf("the JSON status has %+v, want packet mode because %s", s, why)
			}
			text, err := g.sheaf("status", "--control", g.control)
			must(t, err)
			if !strings.Contains(text, why) {
				t.Errorf("the status does not say that %s:\n%s", why, text)
			}
		})
	}
}
