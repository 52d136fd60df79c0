package forecast

import (
	"cmp"
	"net"
	"net/netip"
	"strconv"

	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/base/tlshello"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/parsers/tls"
)

// maxBrokers bounds the brokers that a brokerFinder counts. It ignores any further ones.
const maxBrokers = 1024

// A Broker is a TCP server to which the clients of a capture connect.
type Broker struct {
	Address netip.AddrPort
	// Name is the valid host name that a client's TLS has asked for, or "".
	Name string
	// UsesTLS is set if a client has sent TLS records.
	UsesTLS bool
	bytes   uint64
}

// Server returns the HOST:PORT that the clients dial.
func (b *Broker) Server() string {
	return net.JoinHostPort(cmp.Or(b.Name, b.Address.Addr().String()), strconv.Itoa(int(b.Address.Port())))
}

// A brokerFinder finds the broker to which the clients of a capture send the most bytes. A server counts as a
// broker if it has a broker's port, or the name of a cloud provider's broker.
type brokerFinder struct {
	isBrokerPort func(uint16) bool
	brokers      map[netip.AddrPort]*Broker
}

// newBrokerFinder returns a brokerFinder that has seen no packets.
func newBrokerFinder(isBrokerPort func(uint16) bool) *brokerFinder {
	return &brokerFinder{isBrokerPort: isBrokerPort, brokers: map[netip.AddrPort]*Broker{}}
}

// Add takes the next packet, which is borrowed for the call, and the address of the client that sends or receives it.
func (f *brokerFinder) Add(client netip.Addr, packet []byte) {
	var h ip.Header
	if h.ParseShallow(packet) != nil || h.Src() != client {
		return
	}
	data := tcpData(&h)
	if len(data) == 0 {
		return
	}
	_, port := h.Ports()
	address, name := netip.AddrPortFrom(h.Dst(), port), serverName(data)
	b := f.brokers[address]
	if b == nil {
		isBroker := f.isBrokerPort(port) || name != "" && brokeraddr.Provider(name) != ""
		if !isBroker || len(f.brokers) == maxBrokers {
			return
		}
		b = &Broker{Address: address}
		f.brokers[address] = b
	}
	b.bytes += uint64(len(packet))
	b.Name = cmp.Or(b.Name, name)
	b.UsesTLS = b.UsesTLS || name != "" || tls.Probe(data) == parsers.Strong
}

// Busiest returns the broker with the most bytes, or nil if the capture has none.
func (f *brokerFinder) Busiest() *Broker {
	var busiest *Broker
	for _, b := range f.brokers {
		if busiest == nil || cmp.Or(cmp.Compare(b.bytes, busiest.bytes), busiest.Address.Compare(b.Address)) > 0 {
			busiest = b
		}
	}
	return busiest
}

// tcpData returns the data of a TCP segment, or nil for any other packet.
func tcpData(h *ip.Header) []byte {
	const minHeader, dataOffsetAt = 20, 12
	segment := h.Payload()
	if h.Proto != ip.TCP || h.Fragment != ip.Whole || len(segment) < minHeader {
		return nil
	}
	headerLength := 4 * int(segment[dataOffsetAt]>>4)
	if headerLength < minHeader || headerLength > len(segment) {
		return nil
	}
	return segment[headerLength:]
}

// serverName returns the name in a ClientHello, or "". The name becomes part of a command that the user
// pastes into a shell, so anything but a valid host name is dropped.
func serverName(data []byte) string {
	name := tlshello.ServerName(data)
	if name == "" {
		return ""
	}
	server, err := brokeraddr.Canonical(net.JoinHostPort(name, "1"))
	if err != nil {
		return ""
	}
	host, _, _ := net.SplitHostPort(server) // Canonical returns a valid HOST:PORT.
	return host
}
