// Package binding combines the lists of a protocols key, whose items have the form NAME@PORT. A gateway can have
// three of them: its own, the one from its hub, and the one for its sites.
package binding

import (
	"fmt"
	"slices"

	"sheaf/parsers"
	"sheaf/parsers/builtin"
)

// standard has the built-in protocols on their well-known ports. It never changes.
var standard = builtin.Registry()

// Registry returns the built-in protocols with the bindings of a list.
func Registry(list []string) (*parsers.Registry, error) {
	registry := builtin.Registry()
	if err := Apply(registry, list); err != nil {
		return nil, err
	}
	return registry, nil
}

// Apply replaces the bindings of a registry, which may be in use.
func Apply(registry *parsers.Registry, list []string) error {
	var bindings []parsers.Binding
	for _, text := range list {
		b, err := parsers.ParseBinding(text)
		if err != nil {
			return fmt.Errorf("protocols: %w", err)
		}
		bindings = append(bindings, b)
	}
	if err := registry.Rebind(bindings); err != nil {
		return fmt.Errorf("protocols: %w", err)
	}
	return nil
}

// Ports returns, in ascending order, the brokers' ports of a gateway with a list. They include the well-known ones.
// An invalid list has none.
func Ports(list []string) []uint16 {
	registry, err := Registry(list)
	if err != nil {
		return nil
	}
	ports := registry.ServerPorts()
	slices.Sort(ports)
	return slices.Compact(ports)
}

// NewPorts returns the brokers' ports that a gateway has with a list, but not with the list base.
func NewPorts(list, base []string) []uint16 {
	known := Ports(base)
	return slices.DeleteFunc(Ports(list), func(port uint16) bool { return slices.Contains(known, port) })
}

// NamedTCPPorts returns the ports that a valid list gives to brokers with TCP.
func NamedTCPPorts(list []string) []uint16 {
	registry, _ := Registry(list)
	return slices.DeleteFunc(Ports(list), func(port uint16) bool { return registry.Bound(port) == "" })
}

// Auto returns the list that makes brokers' ports of the given ones. It leaves out the well-known TCP ports.
func Auto(ports []uint16) (list []string) {
	registry := builtin.Registry()
	for _, port := range ports {
		b := parsers.Binding{Name: parsers.Auto, Port: port}
		_ = registry.Bind(b) // The name is valid.
		if registry.Bound(port) == parsers.Auto {
			list = append(list, b.String())
		}
	}
	return Add(nil, list...)
}

// Add returns a list with more items, each of which replaces the earlier ones for its port and transport. Valid
// items get their standard spelling, and others stay as they are.
func Add(list []string, more ...string) []string {
	list = slices.Clone(list)
	// A list is checked against its limit only afterwards, so there may be thousands of items.
	hasPort := map[uint16]bool{}
	for _, text := range list {
		hasPort[parse(text).Port] = true
	}
	for _, text := range more {
		b, err := parsers.ParseBinding(text)
		if err == nil {
			text = b.String()
		}
		if err == nil && hasPort[b.Port] {
			list = slices.DeleteFunc(list, func(other string) bool { return other != text && overlap(parse(other), b) })
		}
		if !hasPort[b.Port] || !slices.Contains(list, text) {
			list = append(list, text)
		}
		hasPort[b.Port] = true
	}
	return list
}

// Merge returns the list of a site, from its hub's and its own, which must be valid. It reports whether one of the
// site's bindings overrules one of the hub's.
func Merge(hub, own []string) (list []string, overruled bool) {
	for _, text := range hub {
		if slices.Contains(own, text) {
			continue
		}
		if slices.ContainsFunc(own, func(other string) bool { return contradicts(parse(other), parse(text)) }) {
			overruled = true
			continue
		}
		list = append(list, text)
	}
	if list == nil {
		return own, overruled
	}
	return append(list, own...), overruled
}

// contradicts reports whether the binding b undoes the earlier one.
func contradicts(b, earlier parsers.Binding) bool {
	if b == earlier || b.Name == parsers.Auto || !overlap(b, earlier) {
		return false
	}
	return earlier.Name != parsers.Auto || b.Name == standard.Name(parsers.Opaque)
}

// overlap reports whether two bindings are about the same port of TCP or UDP. Auto and opaque are about both.
func overlap(a, b parsers.Binding) bool {
	idA, _ := standard.Lookup(a.Name)
	idB, _ := standard.Lookup(b.Name)
	sameTransport := idA == parsers.Opaque ||
		idB == parsers.Opaque ||
		standard.Protocol(idA).UDP == standard.Protocol(idB).UDP
	return a.Port == b.Port && sameTransport
}

// parse returns the zero Binding for invalid text.
func parse(text string) parsers.Binding {
	b, _ := parsers.ParseBinding(text)
	return b
}

// UDPProtocol returns the name of the UDP protocol that a port is likely to carry, or "". That is the one that a list
// names. If the list names nothing there, it is the one whose well-known port no TCP protocol shares.
func UDPProtocol(list []string, port uint16) (name string) {
	isNamed := false
	for _, text := range Add(nil, list...) {
		b := parse(text)
		id, isProtocol := standard.Lookup(b.Name)
		if b.Port != port || !isProtocol {
			continue
		}
		if standard.Protocol(id).UDP {
			return b.Name
		}
		isNamed = true
	}
	for id := range standard.Names() {
		switch p := standard.Protocol(parsers.ProtocolID(id)); {
		case !slices.Contains(p.Ports, port):
		case isNamed, !p.UDP:
			return ""
		default:
			name = p.Name
		}
	}
	return name
}

// UDPPorts returns the ports on which a gateway with a valid list expects a pub-sub protocol over UDP.
func UDPPorts(list []string) (ports []uint16) {
	for id := range standard.Names() {
		if p := standard.Protocol(parsers.ProtocolID(id)); p.UDP {
			ports = append(ports, p.Ports...)
		}
	}
	for _, text := range list {
		b := parse(text)
		if id, isProtocol := standard.Lookup(b.Name); b.Name == parsers.Auto ||
			(isProtocol && standard.Protocol(id).UDP) {
			ports = append(ports, b.Port)
		}
	}
	return ports
}
