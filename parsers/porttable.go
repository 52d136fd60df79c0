package parsers

// A port holds the protocol that is expected on a port number.
type port struct {
	id     ProtocolID
	origin origin
}

// An origin says why a port is in the table. Of a flow's two ports, that with the higher origin decides.
type origin uint8

const (
	originNone origin = iota
	originAuto        // The port is bound to Auto, and its id is Opaque.
	originWellKnown
	originBound
)

func (p port) isServer() bool { return p.id != Opaque || p.origin == originAuto }

// A portTable holds the well-known and the bound ports.
type portTable struct{ tcp, udp map[uint16]port }

// wellKnownPorts returns a table without bindings. The protocols are indexed by ProtocolID.
func wellKnownPorts(protocols []Protocol) *portTable {
	t := &portTable{tcp: make(map[uint16]port), udp: make(map[uint16]port)}
	for id, p := range protocols {
		for _, number := range p.Ports {
			t.suggest(p.UDP, number, port{id: ProtocolID(id), origin: originWellKnown})
		}
	}
	return t
}

func (t *portTable) of(udp bool) map[uint16]port {
	if udp {
		return t.udp
	}
	return t.tcp
}

// suggest adds a port unless the table has its number.
func (t *portTable) suggest(udp bool, number uint16, p port) {
	if ports := t.of(udp); ports[number].origin == originNone {
		ports[number] = p
	}
}
