package enrolcmd

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"sheaf/engine/config"
)

// A protocol has a standard port without TLS, and one with it.
type protocol struct{ port, tlsPort uint16 }

var (
	mqtt = protocol{mqttPort, 8883}
	amqp = protocol{5672, 5671}
	nats = protocol{4222, 4222}
)

// protocolOfPort has the ports that imply a protocol. Managed brokers also offer MQTT over TLS on 443.
var protocolOfPort = map[uint16]protocol{1883: mqtt, 8883: mqtt, 443: mqtt, 5672: amqp, 5671: amqp, 4222: nats}

// A tlsMode says whether the hub connects to a broker with TLS.
type tlsMode int

const (
	tlsIfRequired tlsMode = iota
	tlsOff
	tlsOn
)

// A scheme is the part of a broker's URL before "://".
type scheme struct {
	protocol protocol
	tls      tlsMode
	// generic means that several protocols use the scheme, so a standard port overrules protocol.
	generic bool
}

var schemes = map[string]scheme{
	"mqtt":     {protocol: mqtt, tls: tlsOff},
	"mqtts":    {protocol: mqtt, tls: tlsOn},
	"mqtt+ssl": {protocol: mqtt, tls: tlsOn},
	"mqtt+tls": {protocol: mqtt, tls: tlsOn},
	"amqp":     {protocol: amqp, tls: tlsOff},
	"amqps":    {protocol: amqp, tls: tlsOn},
	"amqp+ssl": {protocol: amqp, tls: tlsOn},
	"nats":     {protocol: nats, tls: tlsIfRequired},
	"nats+tls": {protocol: nats, tls: tlsOn},
	"tcp":      {protocol: mqtt, tls: tlsOff, generic: true},
	"ssl":      {protocol: mqtt, tls: tlsOn, generic: true},
	"tls":      {protocol: nats, tls: tlsOn, generic: true},
}

// A broker is one value of --broker.
type broker struct {
	host string // host is empty if only a port was given.
	port uint16
	tls  tlsMode
	// relayPort is the port of the hub's tunnel address at which sites find a relayed broker.
	relayPort uint16
	// hadLogin means that the URL had a user name or a password, which was dropped.
	hadLogin bool
}

// parseBroker parses a port, HOST[:PORT] or a URL. The error does not quote the text, which may hold a password.
func parseBroker(text string) (b broker, err error) {
	address := strings.ToLower(strings.TrimSpace(text))
	s := scheme{generic: true}
	name, rest, isURL := strings.Cut(address, "://")
	if isURL {
		var known bool
		s, known = schemes[name]
		if !known {
			return b, fmt.Errorf("the scheme %q is not supported: use mqtts, mqtt, amqps, amqp, nats, or tls for NATS over TLS", name)
		}
		address, b.hadLogin = urlAddress(rest)
	}
	standard := cmp.Or(s.protocol.port, mqttPort)
	if s.tls == tlsOn {
		standard = s.protocol.tlsPort
	}
	if b.host, b.port, err = splitAddress(address, standard); err != nil {
		return b, err
	}
	if isURL && b.host == "" || !b.hasValidHost() {
		return b, errors.New("expected a port, a host name or an IP address with an optional port, or a URL such as mqtts://broker.example.com")
	}
	if implied, ok := protocolOfPort[b.port]; ok && s.generic {
		s.protocol = implied
	}
	b.tls = s.tls
	b.relayPort = cmp.Or(s.protocol.port, b.port)
	if !isURL && b.isRelayed() && b.port != b.relayPort { // The name came with a standard port for TLS.
		b.tls = tlsOn
	}
	return b, nil
}

// urlAddress returns the HOST[:PORT] of a URL without its scheme. Unlike net/url, it accepts a
// password with unescaped characters.
func urlAddress(rest string) (address string, hadLogin bool) {
	at := strings.LastIndexByte(rest, '@')
	address = rest[at+1:]
	if end := strings.IndexAny(address, "/?#"); end >= 0 {
		address = address[:end]
	}
	return address, at >= 0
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
	return b.tls == tlsOn || !b.isLocal() && !b.addr().IsValid()
}
