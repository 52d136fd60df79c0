package compat

import (
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"

	"sheaf/internal/testbed/mqttclient"
)

// checkSplit connects the two builds in split mode, in both roles and over both encrypted transports.
func checkSplit(t *testing.T, old, next *build) []string {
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
