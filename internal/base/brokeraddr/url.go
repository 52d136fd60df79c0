package brokeraddr

import "strings"

// These are the protocols' standard ports without TLS.
const (
	MQTT = 1883
	AMQP = 5672
	NATS = 4222
)

var tlsPorts = map[uint16]uint16{MQTT: 8883, AMQP: 5671, NATS: NATS}

// TLSPort returns the standard port for TLS of the protocol with the given standard port, or 0.
func TLSPort(port uint16) uint16 { return tlsPorts[port] }

// A TLSMode says whether a connection to a broker uses TLS.
type TLSMode int

// These are the modes.
const (
	TLSIfRequired TLSMode = iota
	TLSOff
	TLSOn
)

// A Scheme is the part of a broker's URL before "://".
type Scheme struct {
	// Port is the protocol's standard port without TLS.
	Port uint16
	TLS  TLSMode
	// Generic means that several protocols use the scheme, so Port is only a guess.
	Generic bool
}

var schemes = map[string]Scheme{
	"mqtt":     {Port: MQTT, TLS: TLSOff},
	"mqtts":    {Port: MQTT, TLS: TLSOn},
	"mqtt+ssl": {Port: MQTT, TLS: TLSOn},
	"mqtt+tls": {Port: MQTT, TLS: TLSOn},
	"amqp":     {Port: AMQP, TLS: TLSOff},
	"amqps":    {Port: AMQP, TLS: TLSOn},
	"amqp+ssl": {Port: AMQP, TLS: TLSOn},
	"nats":     {Port: NATS, TLS: TLSIfRequired},
	"nats+tls": {Port: NATS, TLS: TLSOn},
	"tcp":      {Port: MQTT, TLS: TLSOff, Generic: true},
	"ssl":      {Port: MQTT, TLS: TLSOn, Generic: true},
	"tls":      {Port: NATS, TLS: TLSOn, Generic: true},
}

// webSocketPorts has the ports of the schemes that name no pub-sub protocol.
var webSocketPorts = map[string]uint16{"ws": 80, "wss": 443}

// LookupScheme returns the scheme of a pub-sub protocol, given its name in lower case.
func LookupScheme(name string) (s Scheme, ok bool) {
	s, ok = schemes[name]
	return s, ok
}

// DefaultPort returns the port of a URL that has none.
func (s Scheme) DefaultPort() uint16 {
	if s.TLS == TLSOn {
		return TLSPort(s.Port)
	}
	return s.Port
}

// impliedPort returns the port that a scheme implies without a guess, or 0.
func impliedPort(name string) uint16 {
	if s, ok := schemes[name]; ok && !s.Generic {
		return s.DefaultPort()
	}
	return webSocketPorts[name]
}

// Authority returns the HOST[:PORT] of a URL without its scheme. Unlike net/url, it accepts a
// password with unescaped characters.
func Authority(rest string) (address string, hadLogin bool) {
	at := strings.LastIndexByte(rest, '@')
	address = rest[at+1:]
	if end := strings.IndexAny(address, "/?#"); end >= 0 {
		address = address[:end]
	}
	return address, at >= 0
}
