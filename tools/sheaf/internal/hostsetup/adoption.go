package hostsetup

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/base/cidr"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// AdoptionOffers returns a sentence for each address at which devices can already reach this host's brokers
// without the tunnel. It ends in the command that adopts the address. ports are the brokers' ports that the
// sites may use, and endpoint is the name or address at which they find this host.
func (h *Host) AdoptionOffers(ports []uint16, endpoint, config string) (offers []string) {
	m := h.readMosquitto()
	for _, port := range slices.Clone(ports) {
		ports = append(ports, brokeraddr.TLSPort(port))
		if m.owns(port) {
			for _, l := range m.listeners {
				ports = append(ports, l.Port)
			}
		}
	}
	sockets, _ := h.sockets(tcpTables) // Without them, nothing is known to listen.
	slices.SortFunc(sockets, netip.AddrPort.Compare)
	for _, at := range sockets {
		host := h.publicHost(at.Addr(), endpoint)
		if host == "" || !slices.Contains(ports, at.Port()) {
			continue
		}
		server := net.JoinHostPort(host, fmt.Sprint(at.Port()))
		flags, remark := m.certificateFlags(at)
		command := h.Command("set "+display.ShellQuote("adopt+="+server)+flags, config)
		offer := display.OneLine(fmt.Sprintf(
			"Devices that connect to %s pass beside the tunnel.%s To move them into it unchanged, run: %s",
			server, remark, command))
		if !slices.Contains(offers, offer) {
			offers = append(offers, offer)
		}
	}
	return offers
}

// publicHost returns the name or address by which devices reach a socket's address, or "" if they cannot.
func (h *Host) publicHost(bound netip.Addr, endpoint string) string {
	// Behind a cloud's one-to-one NAT, the host's only address stands for its public one.
	isBehindNAT := len(h.Attached) == 1 && h.Attached[0].Addr() == bound
	switch {
	case cidr.IsPublic(bound):
		return bound.String()
	case bound.IsUnspecified(), bound.String() == endpoint, isBehindNAT:
		return endpoint
	}
	return ""
}

// certificateFlags returns the flags with which the hub can terminate TLS for a socket, and any remark on
// them. It accepts a nil receiver.
func (m *localMosquitto) certificateFlags(at netip.AddrPort) (flags, remark string) {
	var l mosquitto.Listener
	var known bool
	if m != nil {
		l, known = mosquitto.ListenerAt(m.listeners, at)
	}
	switch {
	case !known && slices.Contains([]uint16{mosquitto.TLSPort, 5671}, at.Port()):
		return " --certificate FILE --key FILE", " The files below are those of the broker's own certificate."
	case l.Options.Has("psk_hint"):
		return "", " That listener uses pre-shared keys, so the messages stay encrypted and save little."
	case !l.HasTLS():
		return "", ""
	}
	flags = " --certificate " + display.ShellQuote(l.Options.Get("certfile")) +
		" --key " + display.ShellQuote(l.Options.Get("keyfile"))
	if l.AuthenticatesByTLS() {
		return flags + " --client-ca FILE --client-ca-key FILE",
			" The last two files below are those of the CA that has issued the devices' certificates."
	}
	return flags, ""
}
