package mosquitto

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/internal/base/cidr"
)

// A Request asks for listeners on further addresses.
type Request struct {
	At      []netip.AddrPort // At holds addresses that have the same port.
	Sockets []netip.AddrPort // Sockets holds the host's listening sockets.
	HasIPv6 bool             // HasIPv6 means that the host has the address ::1.
}

// A Plan holds the lines to add to the configuration. It has none if mosquitto only needs a restart.
type Plan struct {
	Lines []string
	// Model is the listener whose access rules the new ones have.
	Model Listener
	// PasswordFile is a new file that the lines name, or "".
	PasswordFile string
	// Anonymous means that the new listeners admit clients without a password, as Model does.
	Anonymous bool
	// EndsLocalAnonymous means that clients on the host itself will need a password, which they did not before.
	EndsLocalAnonymous bool
}

// These are the password files of plans. PasswordFile is for all listeners.
const (
	PasswordFile         = "/etc/mosquitto/sheaf.passwd"
	listenerPasswordFile = "/etc/mosquitto/sheaf-sites.passwd"
)

// Plan derives the new listeners from the one that remote clients use today. The error says why no
// addition is safe.
func (c *Config) Plan(r Request) (Plan, error) {
	if c.Err != nil {
		return Plan{}, fmt.Errorf("not all of its files could be read (%w)", c.Err)
	}
	listeners := c.Listeners(r.Sockets)
	missing, err := missingAddresses(listeners, r.At)
	if len(missing) == 0 || err != nil {
		return Plan{}, err
	}
	var p Plan
	if p.Model, err = c.model(listeners, r.At[0].Port()); err != nil {
		return Plan{}, err
	}
	transport, err := transportFor(listeners, p.Model, missing)
	if err != nil {
		return Plan{}, err
	}
	own, shared, err := c.access(&p)
	if err != nil {
		return Plan{}, err
	}
	if p.Model.origin == builtIn {
		p.Lines = c.restateLoopback(r.HasIPv6)
		p.EndsLocalAnonymous = !c.isPerListener()
	}
	for _, at := range missing {
		p.Lines = slices.Concat(p.Lines, []string{fmt.Sprint("listener ", at.Port(), " ", at.Addr())},
			transport.lines(), own.lines())
	}
	p.Lines = append(p.Lines, shared.lines()...)
	return p, nil
}

// missingAddresses returns the addresses for which the configuration has no listener.
func missingAddresses(listeners []Listener, wanted []netip.AddrPort) (missing []netip.AddrPort, err error) {
	for _, at := range wanted {
		i := slices.IndexFunc(listeners, func(l Listener) bool { return l.occupies(at) })
		switch {
		case i < 0:
			missing = append(missing, at)
		case listeners[i].isOnOtherInterface():
			return nil, fmt.Errorf(
				"its listener on %v is bound to the interface %s, and keeps others from using that port",
				listeners[i], listeners[i].Options.Get("bind_interface"))
		}
	}
	return missing, nil
}

// restateLoopback returns the lines for the built-in listeners, which end with the first listener line.
func (c *Config) restateLoopback(hasIPv6 bool) (lines []string) {
	hosts := []string{"127.0.0.1"}
	if hasIPv6 {
		hosts = append(hosts, "::1")
	}
	for _, host := range hosts {
		lines = append(lines, fmt.Sprint("listener ", Port, " ", host))
		if c.isPerListener() {
			lines = append(lines, "allow_anonymous true")
		}
	}
	return lines
}

// security returns the options that decide on the passwords and ACLs of a listener.
func (c *Config) security(l Listener) Options {
	if c.isPerListener() {
		return l.Options
	}
	return slices.Concat(c.Options.only(securityOptions), l.Options)
}

func (c *Config) admitsAnonymous(l Listener) bool {
	if l.Options.Has("listener_allow_anonymous") {
		return l.Options.isTrue("listener_allow_anonymous")
	}
	return c.security(l).isTrue("allow_anonymous")
}

// model returns the listener whose access rules suit the sites. Listeners for local or private
// networks often have looser rules, so they count only if there is no other.
func (c *Config) model(listeners []Listener, port uint16) (Listener, error) {
	authenticates := func(l Listener) bool { return !c.admitsAnonymous(l) || l.AuthenticatesByTLS() }
	for _, prefer := range []func(Listener) bool{
		func(l Listener) bool { return !l.isLocal() },
		func(l Listener) bool { return l.isPublic() && authenticates(l) },
		func(l Listener) bool { return l.isPublic() || authenticates(l) },
		func(l Listener) bool { return l.Port == port && l.isPublic() },
	} {
		if slices.ContainsFunc(listeners, prefer) {
			listeners = slices.DeleteFunc(slices.Clone(listeners), func(l Listener) bool { return !prefer(l) })
		}
	}
	rules := func(l Listener) []string {
		return slices.Sorted(slices.Values(l.Options.only(slices.Concat(accessOptions, securityOptions)).lines()))
	}
	model := listeners[max(0, slices.IndexFunc(listeners, func(l Listener) bool { return l.Port == port }))]
	for _, l := range listeners {
		if !slices.Equal(rules(l), rules(model)) {
			return model, fmt.Errorf(
				"its listeners on %v and %v have different access rules, and sheaf cannot tell which are meant for the sites",
				model, l)
		}
	}
	if model.Options.Has("plugin", "auth_plugin") {
		return model,
			fmt.Errorf("its listener on %v has a plugin of its own, which may not work if it is loaded twice", model)
	}
	return model, nil
}

// transportFor returns the options for what clients expect on the port of the new listeners.
func transportFor(listeners []Listener, model Listener, at []netip.AddrPort) (Options, error) {
	port := at[0].Port()
	candidates := append([]Listener{model}, listeners...)
	i := slices.IndexFunc(candidates, func(l Listener) bool { return l.Port == port })
	if i < 0 && port == TLSPort {
		i = slices.IndexFunc(candidates, func(l Listener) bool { return l.Options.Has("certfile") && l.speaksMQTT() })
	}
	var like Listener // Its zero value is MQTT without TLS.
	if i >= 0 {
		like = candidates[i]
	}
	isExposed := slices.ContainsFunc(at, func(a netip.AddrPort) bool { return cidr.IsPublic(a.Addr()) })
	switch {
	case i < 0 && port == TLSPort:
		return nil, errors.New("it has no listener with TLS whose certificate a new one could use")
	case model.AuthenticatesByTLS() && i != 0:
		return nil, fmt.Errorf(
			"its listener on %v identifies clients by their TLS certificates or keys, which one on port %d would not ask for",
			model, port)
	case model.HasTLS() && !like.HasTLS() && isExposed:
		return nil, fmt.Errorf("its listener on %v requires TLS, and the new one would be on a public address without it", model)
	case !like.speaksMQTT():
		return nil, fmt.Errorf(
			"its listener on %v uses %s, for which it may be unable to bind to an address that does not exist yet",
			like, like.Options.Get("protocol"))
	}
	return like.Options.only(transportOptions), nil
}

// access returns the options that each new listener needs, and those that are for all listeners. It
// notes their effects in the plan.
func (c *Config) access(p *Plan) (own, shared Options, err error) {
	model := p.Model
	own = model.Options.only(slices.Concat(accessOptions, limitOptions, securityOptions))
	switch isAnonymous := c.admitsAnonymous(model); {
	case model.AuthenticatesByTLS():
		return own, nil, nil
	case isAnonymous && model.isPublic():
		p.Anonymous = true
		return own, nil, nil
	case isAnonymous && c.admitsAnonymous(Listener{}):
		return nil, nil, fmt.Errorf(
			"allow_anonymous applies to all its listeners, so a new one would admit without a password more hosts than the one on %v",
			model)
	case isAnonymous:
		own = slices.DeleteFunc(own, func(o Option) bool {
			return o.Name == "allow_anonymous" || o.Name == "listener_allow_anonymous"
		})
	}
	var added Options
	if !c.security(Listener{Options: own}).Has("allow_anonymous") {
		added = append(added, Option{Name: "allow_anonymous", Value: "false"})
	}
	hasUsers := c.security(model).Has("password_file", "plugin", "auth_plugin", "plugin_use") ||
		c.Options.Has("global_plugin")
	switch {
	case hasUsers:
	case c.isPerListener():
		p.PasswordFile = listenerPasswordFile
	case model.origin != builtIn &&
		slices.ContainsFunc(c.Options, func(o Option) bool { return o.Is("listener_allow_anonymous", "true") }):
		return nil, nil,
			errors.New("it has no passwords, and a password file for all listeners would turn away the clients that send a user name today")
	default:
		p.PasswordFile = PasswordFile
	}
	if p.PasswordFile != "" {
		added = append(added, Option{Name: "password_file", Value: p.PasswordFile})
	}
	if c.isPerListener() {
		return append(own, added...), nil, nil
	}
	return own, added, nil
}
