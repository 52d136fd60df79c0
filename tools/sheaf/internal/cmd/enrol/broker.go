package enrol

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"sheaf/engine/config"
	"sheaf/internal/base/brokeraddr"
)

// protocolOfPort maps the ports that imply a protocol to its standard port without TLS. Managed brokers also
// offer MQTT over TLS on 443.
var protocolOfPort = map[uint16]uint16{
	brokeraddr.MQTT: brokeraddr.MQTT, 8883: brokeraddr.MQTT, 443: brokeraddr.MQTT,
	brokeraddr.AMQP: brokeraddr.AMQP, 5671: brokeraddr.AMQP, brokeraddr.NATS: brokeraddr.NATS,
}

// A broker is one value of --broker.
type broker struct {
	host string // host is empty if only a port was given.
	port uint16
	tls  brokeraddr.TLSMode
	// relayPort is the port of the hub's tunnel address at which sites find a relayed broker.
	relayPort uint16
	// hadLogin means that the URL had a user name or a password, which was dropped.
	hadLogin bool
}

// parseBroker parses a port, HOST[:PORT] or a URL. The error does not quote the text, which may hold a password.
func parseBroker(text string) (b broker, err error) {
	address := strings.ToLower(strings.TrimSpace(text))
	s := brokeraddr.Scheme{Generic: true}
	name, rest, isURL := strings.Cut(address, "://")
	if isURL {
		var known bool
		s, known = brokeraddr.LookupScheme(name)
		if !known {
			return b, fmt.Errorf("the scheme %q is not supported: use mqtts, mqtt, amqps, amqp, nats, or tls for NATS over TLS", name)
		}
		address, b.hadLogin = brokeraddr.Authority(rest)
	}
	if b.host, b.port, err = splitAddress(address, cmp.Or(s.DefaultPort(), mqttPort)); err != nil {
		return b, err
	}
	if (isURL && b.host == "") || !b.hasValidHost() {
		return b,
			errors.New("expected a port, a host name or an IP address with an optional port, or a URL such as mqtts://broker.example.com")
	}
	if implied, ok := protocolOfPort[b.port]; ok && s.Generic {
		s.Port = implied
	}
	b.tls = s.TLS
	b.relayPort = cmp.Or(s.Port, b.port)
	if !isURL && b.isRelayed() && b.port != b.relayPort { // The name came with a standard port for TLS.
		b.tls = brokeraddr.TLSOn
	}
	return b, nil
}

// addr returns the zero value unless the host is an IP address.
func (b broker) addr() netip.Addr {
	a, _ := netip.ParseAddr(b.host)
	return a
}

func (b broker) address() string { return joinAddress(b.host, b.port) }

func (b broker) hasValidHost() bool {
	switch a := b.addr(); {
	case b.isLocal():
		return true
	case a.IsValid():
		return a.IsGlobalUnicast() && a.Zone() == ""
	}
	mistypedAddress := strings.Trim(b.host, "0123456789.") == ""
	return !mistypedAddress && config.CheckPublicEndpoint(b.address()) == nil
}

// isLocal reports whether the host stands for the hub itself.
func (b broker) isLocal() bool {
	return b.host == "" || b.host == "localhost" || b.addr().IsLoopback() || b.addr().IsUnspecified()
}

// isRelayed reports whether the hub connects to the broker for its sites. Otherwise, it routes their connections.
func (b broker) isRelayed() bool {
	return b.tls == brokeraddr.TLSOn || (!b.isLocal() && !b.addr().IsValid())
}

// takes reports whether sites find the broker at a port of the hub's tunnel address.
func (b broker) takes(port uint16) bool {
	if b.isRelayed() {
		return b.relayPort == port
	}
	return b.isLocal() && b.port == port
}
