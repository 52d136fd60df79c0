package firewall

import (
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// A field is a property of a packet that a rule can test.
type field int

const (
	unknownField field = iota
	inField
	outField
	sourceField
	destinationField
	sourcePortField
	destinationPortField
	protocolField
	versionField
	stateField
	statusField
	flagsField       // Its values have the form "syn/syn,ack": the flags that are set, and those that are tested.
	addressTypeField // This is the routing table's type of the destination.
	castField        // This tells unicast from broadcast and multicast.
	ordinaryField    // Any value holds for ordinary traffic, as a rate limit does.
)

// A condition holds if the fields have the values of one of the elements.
type condition struct {
	fields   []field
	elements [][]string
	negated  bool
}

// A match says whether a condition holds for the packets that a Packet describes. The lowest match of a
// rule's conditions is the rule's.
type match int

const (
	never   match = iota
	perhaps       // The condition is not understood.
	partly        // The condition holds for some of the packets.
	always
)

func matchIf(holds bool) match {
	if holds {
		return always
	}
	return never
}

// matchAll combines the matches of all the values that a packet may have. Without values, it may have any.
func matchAll[T any](values []T, matches func(T) match) match {
	if len(values) == 0 {
		return partly
	}
	first := matches(values[0])
	if slices.ContainsFunc(values[1:], func(v T) bool { return matches(v) != first }) {
		return partly
	}
	return first
}

func (r *rule) matches(p *Packet) match {
	m := always
	for i := 0; i < len(r.conditions) && m != never; i++ {
		m = min(m, r.conditions[i].matches(p))
	}
	return m
}

func (c *condition) matches(p *Packet) match {
	m := never
	for _, element := range c.elements {
		m = max(m, p.matchesElement(c.fields, element))
	}
	if c.negated && (m == never || m == always) {
		return matchIf(m == never)
	}
	return m
}

func (p *Packet) matchesElement(fields []field, values []string) match {
	if len(values) != len(fields) {
		return perhaps
	}
	m := always
	for i, f := range fields {
		m = min(m, p.matchesValue(f, values[i]))
	}
	return m
}

func (p *Packet) matchesValue(f field, value string) match {
	switch f {
	case inField:
		return matchInterface(value, p.In, p.Out)
	case outField:
		return matchInterface(value, p.Out, p.In)
	case sourceField:
		return matchAddresses(value, p.From)
	case destinationField:
		return matchAddresses(value, p.To)
	case sourcePortField, destinationPortField:
		return p.matchesPort(value, (f == sourcePortField) == p.isReply)
	case protocolField:
		return p.matchesProtocol(value)
	case versionField:
		return matchIf((p.IPv6 && (value == "ipv6" || value == "ip6")) ||
			(!p.IPv6 && (value == "ipv4" || value == "ip")))
	case stateField:
		if p.isInvalid {
			return matchIf(value == "invalid")
		}
		return matchIf((value == "new" && !p.isReply) ||
			(value == "established" && p.isReply) ||
			(value == "dnat" && p.Redirected))
	case statusField:
		if value == "dnat" {
			return matchIf(p.Redirected)
		}
	case flagsField:
		return p.matchesFlags(value)
	case addressTypeField:
		if p.mayBeMasqueraded && len(p.To) == 0 {
			return partly
		}
		return matchIf((value == "local" && p.Hook == Input) || (value == "unicast" && p.Hook != Input))
	case castField:
		return matchIf(value == "host" || value == "unicast")
	case ordinaryField:
		return always
	}
	return perhaps
}

func (p *Packet) matchesProtocol(value string) match {
	is := func(protocol string) match {
		return matchIf(value == protocol || value == "all" ||
			value == map[string]string{"tcp": "6", "udp": "17"}[protocol])
	}
	if p.Protocol == "" {
		return matchAll([]string{"tcp", "udp"}, is)
	}
	return is(p.Protocol)
}

// firstClientPort is the lowest port from which a client is expected to connect.
const firstClientPort = 1024

// matchesPort compares a port, a range or a bound such as ">1023" with the server's or the client's port.
func (p *Packet) matchesPort(value string, isServers bool) match {
	low, high, ok := parsePorts(value)
	switch {
	case !ok:
		return perhaps
	case isServers:
		return matchAll(p.Ports, func(port uint16) match { return matchIf(low <= int(port) && int(port) <= high) })
	case low <= firstClientPort && high == math.MaxUint16:
		return always
	case high < firstClientPort || low == high: // A rule for one port means a service, and not a client.
		return never
	}
	return partly
}

func parsePorts(value string) (low, high int, ok bool) {
	numbers := strings.TrimLeft(value, "<>=")
	from, to, isRange := strings.Cut(numbers, "-")
	if !isRange {
		to = from
	}
	low, errLow := strconv.Atoi(from)
	high, errHigh := strconv.Atoi(to)
	switch strings.TrimSuffix(value, numbers) {
	case "<":
		low, high = 0, high-1
	case "<=":
		low = 0
	case ">":
		low, high = low+1, math.MaxUint16
	case ">=":
		high = math.MaxUint16
	}
	return low, high, errLow == nil && errHigh == nil
}

// tcpFlags has the bits of RFC 9293, section 3.1.
var tcpFlags = map[string]uint8{
	"fin":  1,
	"syn":  2,
	"rst":  4,
	"psh":  8,
	"ack":  16,
	"urg":  32,
	"ecn":  64,
	"cwr":  128,
	"all":  63,
	"none": 0,
	"0x0":  0,
}

func (p *Packet) matchesFlags(value string) match {
	setText, maskText, _ := strings.Cut(value, "/")
	set, setKnown := parseFlags(setText)
	mask, maskKnown := parseFlags(maskText)
	if !setKnown || !maskKnown {
		return perhaps
	}
	flags := tcpFlags["syn"]
	if p.isReply {
		flags |= tcpFlags["ack"]
	}
	return matchIf(flags&mask == set)
}

func parseFlags(list string) (bits uint8, known bool) {
	for name := range strings.SplitSeq(strings.ToLower(list), ",") {
		bit, ok := tcpFlags[name]
		if !ok {
			return 0, false
		}
		bits |= bit
	}
	return bits, true
}

// matchAddresses compares an address, a prefix or a range with the addresses that a packet may have.
func matchAddresses(value string, packet []netip.Prefix) match {
	low, high := parseAddresses(value)
	if !low.IsValid() || !high.IsValid() {
		return perhaps
	}
	return matchAll(packet, func(p netip.Prefix) match {
		first, last := p.Masked().Addr(), lastAddress(p)
		if last.Less(low) || high.Less(first) {
			return never
		}
		if first.Less(low) || high.Less(last) {
			return partly
		}
		return always
	})
}

// parseAddresses returns the ends of a range, of which one is invalid if the value is none.
func parseAddresses(value string) (low, high netip.Addr) {
	if p, err := netip.ParsePrefix(value); err == nil {
		return p.Masked().Addr(), lastAddress(p)
	}
	from, to, isRange := strings.Cut(value, "-")
	if !isRange {
		to = from
	}
	low, _ = netip.ParseAddr(from)
	high, _ = netip.ParseAddr(to)
	return low, high
}

func lastAddress(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for i := range b {
		b[i] |= 0xff >> min(max(p.Bits()-8*i, 0), 8)
	}
	last, _ := netip.AddrFromSlice(b) // The slice has the length of an address.
	return last
}

// matchInterface compares a name, or a pattern that ends in an asterisk, with one of a packet's interfaces.
func matchInterface(pattern, name, opposite string) match {
	prefix, isPattern := strings.CutSuffix(pattern, "*")
	if name == "" && pattern != "*" && pattern != "lo" && pattern != opposite {
		return partly
	}
	return matchIf(name == pattern || (isPattern && strings.HasPrefix(name, prefix)))
}
