package parsers

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"sheaf/parsers/ip"
)

// A ProtocolID is a protocol's number in its Registry.
type ProtocolID uint8

// Opaque is the ProtocolID of unrecognised bytes.
const Opaque ProtocolID = 0

const opaqueName = "opaque"

// maxProtocols bounds a Registry: a ProtocolID is one byte and 0 is Opaque.
const maxProtocols = 255

// Confidence says how well bytes fit a protocol.
type Confidence uint8

const (
	// None: the bytes do not begin at a message boundary of the protocol, or
	// are not of the protocol at all.
	None Confidence = iota
	// Weak: the bytes fit the protocol, but might do so by chance. This is enough on the protocol's own ports.
	Weak
	// Strong: the bytes identify the protocol on any port. Other protocols and random bytes must not get this
	// result.
	Strong
)

// A Protocol describes one pub-sub protocol to a Registry.
type Protocol struct {
	Name  string   // lower case, as in a binding: "mqtt"
	Ports []uint16 // the broker's well-known ports
	// SecurePorts are the well-known ports of the protocol over TLS. They apply to decrypted records. A port that
	// is in Ports and upgrades to TLS need not be listed again.
	SecurePorts []uint16
	// UDP is true if the protocol runs over UDP instead of TCP. Each datagram is then one call of Scan.
	UDP bool
	// Encrypted is true if the payload is ciphertext, so that only headers and ACKs can be compressed.
	Encrypted bool
	// MessageNames gives the messages' names by Span.Name: "PUBLISH".
	MessageNames []string
	// Content lists the message types, by Span.Name, that carry application data but may have no topic. A message
	// of any other type counts as application data only if it has a topic.
	Content []uint8
	// Logins describes the messages that carry credentials.
	Logins Logins
	// Probe rates how well the start of a segment's payload fits the protocol. The segment may be from either
	// direction and from the middle of a connection. Probe's cost must be bounded, and payload is borrowed until
	// it returns.
	Probe func(payload []byte) Confidence
	// New returns a scanner at a message boundary, for one flow. It sets id on
	// its spans and hashes it into their keys.
	New func(id ProtocolID) Scanner
}

// A Scanner finds the messages of one flow. For any input, each call appends spans that cover the payload exactly.
// A payload is borrowed until the next call, and a Scanner buffers only a bounded number of bytes.
type Scanner interface {
	// Scan appends the spans of the next bytes of the flow, or of one datagram.
	Scan(dst []Span, payload []byte) []Span
	// Rescan appends the spans of retransmitted bytes. It does not change the scanner's state.
	Rescan(dst []Span, payload []byte) []Span
	// Lost reports a gap in the flow. The next Scan has to find a message boundary again.
	Lost()
}

// A Registry is the table of known protocols. It is built once and, after the
// last Bind, may be read by any number of goroutines. From then on, only Rebind may change it.
type Registry struct {
	protocols []Protocol // by ProtocolID; the first is opaque
	ports     atomic.Pointer[portTable]
	secure    map[uint16]port // the protocol inside TLS, by port; Bind does not change it
}

// ErrProtocol is the error of a protocol that cannot be registered.
var ErrProtocol = errors.New("bad protocol description")

// NewRegistry returns a Registry of the given protocols, numbered from 1 in order. If two share a well-known port,
// the first gets it. NewRegistry panics if a description is incomplete or a name is duplicated, because that is a
// programming error.
func NewRegistry(protocols ...Protocol) *Registry {
	reg := &Registry{
		protocols: make([]Protocol, 1, len(protocols)+1),
		secure:    make(map[uint16]port),
	}
	reg.protocols[Opaque].Name = opaqueName

	for _, p := range protocols {
		if err := reg.add(p); err != nil {
			panic(err)
		}
	}

	reg.ports.Store(wellKnownPorts(reg.protocols))
	return reg
}

func (reg *Registry) add(p Protocol) error {
	switch _, taken := reg.Lookup(p.Name); {
	case len(reg.protocols) > maxProtocols:
		return fmt.Errorf("%w: %q: more than %d protocols", ErrProtocol, p.Name, maxProtocols)
	case taken || p.Name == "":
		return fmt.Errorf("%w: name %q is empty or taken", ErrProtocol, p.Name)
	case p.Probe == nil || p.New == nil:
		return fmt.Errorf("%w: %q: Probe and New are needed", ErrProtocol, p.Name)
	}

	id := ProtocolID(len(reg.protocols))
	p.Ports = slices.Clone(p.Ports)
	reg.protocols = append(reg.protocols, p)
	for _, n := range p.SecurePorts {
		if _, taken := reg.secure[n]; !taken {
			reg.secure[n] = port{id: id, origin: originWellKnown}
		}
	}
	return nil
}

// Lookup returns the protocol with the given name, which may be "opaque".
func (reg *Registry) Lookup(name string) (ProtocolID, bool) {
	for id := range reg.protocols {
		if reg.protocols[id].Name == name {
			return ProtocolID(id), true
		}
	}
	return Opaque, false
}

// Names returns the names of all protocols by ProtocolID.
func (reg *Registry) Names() []string {
	names := make([]string, len(reg.protocols))
	for id := range reg.protocols {
		names[id] = reg.protocols[id].Name
	}
	return names
}

// Name returns a protocol's name, "opaque" for Opaque and for unknown numbers.
func (reg *Registry) Name(id ProtocolID) string {
	if int(id) >= len(reg.protocols) {
		return opaqueName
	}
	return reg.protocols[id].Name
}

// MessageName returns the name of a message type, or "" if the protocol has no such type.
func (reg *Registry) MessageName(id ProtocolID, name uint8) string {
	if int(id) >= len(reg.protocols) || int(name) >= len(reg.protocols[id].MessageNames) {
		return ""
	}
	return reg.protocols[id].MessageNames[name]
}

// Protocol returns a protocol's description, or that of Opaque if id is unknown. The slices in it belong to the
// Registry.
func (reg *Registry) Protocol(id ProtocolID) Protocol {
	if int(id) >= len(reg.protocols) {
		id = Opaque
	}
	return reg.protocols[id]
}

// Encrypted reports whether a protocol's payload is ciphertext.
func (reg *Registry) Encrypted(id ProtocolID) bool {
	return reg.Protocol(id).Encrypted
}

// A Binding says which protocol a port carries. Its text form is NAME@PORT.
type Binding struct {
	Name string
	Port uint16
}

// Auto is the name in a Binding for a broker's port whose protocol is recognised from the traffic. It does not
// replace what is known about that port from another binding, or because the port is well known.
const Auto = "auto"

// ErrBinding is the error of a binding that is not of the form NAME@PORT or
// names a protocol that is not known.
var ErrBinding = errors.New("bad protocol binding")

// ParseBinding parses NAME@PORT, for example mqtt@1884.
func ParseBinding(s string) (Binding, error) {
	name, number, found := strings.Cut(s, "@")
	if !found || name == "" {
		return Binding{}, fmt.Errorf("%w %q: expected NAME@PORT, for example mqtt@1884", ErrBinding, s)
	}

	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || n == 0 {
		return Binding{}, fmt.Errorf("%w %q: port %q is not a number from 1 to 65535", ErrBinding, s, number)
	}
	return Binding{Name: strings.ToLower(name), Port: uint16(n)}, nil
}

// String returns the text form, NAME@PORT.
func (b Binding) String() string { return b.Name + "@" + strconv.Itoa(int(b.Port)) }

// Bind assigns a protocol to a port, which takes precedence over probing. Binding a port to "opaque" turns parsing
// off for it, in both TCP and UDP. Bind must not be called once Streams use the Registry.
func (reg *Registry) Bind(b Binding) error { return reg.bind(reg.table(), b) }

// Rebind replaces all bindings, or none if one is invalid. It may be called while Streams use the Registry, and
// applies to those that have not scanned anything yet.
func (reg *Registry) Rebind(bindings []Binding) error {
	table := wellKnownPorts(reg.protocols)
	for _, b := range bindings {
		if err := reg.bind(table, b); err != nil {
			return err
		}
	}

	reg.ports.Store(table)
	return nil
}

func (reg *Registry) bind(table *portTable, b Binding) error {
	switch id, ok := reg.Lookup(b.Name); {
	case !ok && b.Name == Auto:
		table.suggest(false, b.Port, port{origin: originAuto})
		table.suggest(true, b.Port, port{origin: originAuto})
	case !ok:
		return fmt.Errorf("%w %s: no such protocol; the known protocols are %s",
			ErrBinding, b, strings.Join(reg.Names(), ", "))
	case id == Opaque:
		table.tcp[b.Port] = port{origin: originBound}
		table.udp[b.Port] = port{origin: originBound}
	default:
		table.of(reg.protocols[id].UDP)[b.Port] = port{id: id, origin: originBound}
	}
	return nil
}

// table returns the ports in use. The zero Registry has none.
func (reg *Registry) table() *portTable {
	if table := reg.ports.Load(); table != nil {
		return table
	}
	return wellKnownPorts(nil)
}

// Bound returns the name of the binding that applies to a TCP port, or "" if there is none.
func (reg *Registry) Bound(number uint16) string {
	switch p := reg.table().tcp[number]; p.origin {
	case originBound:
		return reg.Name(p.id)
	case originAuto:
		return Auto
	}
	return ""
}

// port returns the protocol that a flow's ports suggest. A configured binding takes precedence over a well-known
// port, and the destination port over the source port. If inner is true, the result applies to the decrypted
// content of TLS records.
func (reg *Registry) port(key *FlowKey, inner bool) port {
	ports := reg.table().of(key.Proto == ip.UDP)
	dst, src := ports[key.DstPort], ports[key.SrcPort]
	if inner {
		dst, src = reg.insideTLS(dst, key.DstPort), reg.insideTLS(src, key.SrcPort)
	}

	if dst.origin >= src.origin {
		return dst
	}
	return src
}

// insideTLS returns the protocol to expect inside TLS on a TCP port. p is the port's ordinary entry.
func (reg *Registry) insideTLS(p port, number uint16) port {
	if s, ok := reg.secure[number]; ok && p.origin != originBound {
		return s
	}
	if reg.protocols[p.id].Encrypted {
		return port{}
	}
	return p
}

// strong returns the first protocol whose Probe rates the payload Strong, or Opaque if none does.
func (reg *Registry) strong(payload []byte, udp bool) ProtocolID {
	for id := 1; id < len(reg.protocols); id++ {
		if p := &reg.protocols[id]; p.UDP == udp && p.Probe(payload) == Strong {
			return ProtocolID(id)
		}
	}
	return Opaque
}

// sole returns the only protocol that the payload fits at all, or Opaque if there are none or several.
func (reg *Registry) sole(payload []byte, udp bool) ProtocolID {
	found := Opaque
	for id := 1; id < len(reg.protocols); id++ {
		if p := &reg.protocols[id]; p.UDP != udp || p.Probe(payload) == None {
			continue
		}
		if found != Opaque {
			return Opaque
		}
		found = ProtocolID(id)
	}
	return found
}

// IsServerPort reports whether ServerPorts lists a port.
func (reg *Registry) IsServerPort(number uint16) bool {
	table := reg.table()
	return table.tcp[number].isServer() || table.udp[number].isServer()
}

// ServerPorts returns the configured and well-known broker ports, in no particular order.
func (reg *Registry) ServerPorts() []uint16 {
	var out []uint16
	table := reg.table()
	for _, ports := range [...]map[uint16]port{table.tcp, table.udp} {
		for n, p := range ports {
			if p.isServer() {
				out = append(out, n)
			}
		}
	}
	return out
}
