package mosquitto

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"sheaf/internal/base/cidr"
)

// These are the standard ports of MQTT.
const (
	Port    = 1883
	TLSPort = 8883
)

// These are the options that can belong to a listener.
var (
	// bindOptions restrict where a listener accepts connections.
	bindOptions = strings.Fields("bind_interface socket_domain enable_proxy_protocol proxy_protocol_v2_require_tls")
	// transportOptions say what a client must speak.
	transportOptions = strings.Fields(`protocol http_dir websockets_origin cafile capath certfile keyfile ciphers ciphers_tls1.3
		dhparamfile tls_engine tls_engine_kpass_sha1 tls_keyform tls_version`)
	// accessOptions say who may connect, and what a client may then do.
	accessOptions = strings.Fields(`require_certificate crlfile disable_client_cert_date_checks psk_hint use_identity_as_username
		use_subject_as_username use_username_as_clientid mount_point listener_allow_anonymous listener_auto_id_prefix plugin_use
		accept_protocol_versions max_qos maximum_qos`)
	// limitOptions have no bearing on access.
	limitOptions = strings.Fields("max_connections max_topic_alias max_topic_alias_broker")
	// securityOptions belong to a listener only with per_listener_settings, and otherwise to all listeners.
	securityOptions = strings.Fields(
		"allow_anonymous password_file acl_file psk_file allow_zero_length_clientid auto_id_prefix plugin auth_plugin")
)

// A Listener is a port on which mosquitto accepts clients.
type Listener struct {
	Port uint16 // Port is 0 for a Unix socket.
	Host string // Host is an address or a name. It is empty for all addresses.
	// Options holds the listener's own lines.
	Options Options
	origin  origin
}

// An origin says what makes mosquitto open a listener.
type origin int

const (
	declared origin = iota // A line names it.
	builtIn                // mosquitto listens on loopback if it has no other listener.
	// An option for a listener comes before the first listener of its file. Depending on the option
	// and the release, that opens the standard port on all addresses.
	stray
)

func (l Listener) String() string {
	if l.Host == "" {
		return fmt.Sprint("port ", l.Port)
	}
	return fmt.Sprint("port ", l.Port, " of ", l.Host)
}

// addr returns the zero value unless the host is an IP address.
func (l Listener) addr() netip.Addr {
	a, _ := netip.ParseAddr(l.Host)
	return a.Unmap()
}

func (l Listener) isWildcard() bool { return l.Host == "" || l.addr().IsUnspecified() }

func (l Listener) isLocal() bool {
	name := strings.ToLower(l.Host)
	return l.Port == 0 || l.addr().IsLoopback() || strings.Contains(name, "localhost") ||
		name == "ip6-loopback" || l.Options.Get("bind_interface") == "lo"
}

// isPublic reports whether the listener is open to the Internet, as far as its own options say.
func (l Listener) isPublic() bool {
	return (l.isWildcard() || cidr.IsPublic(l.addr())) && !l.Options.Has("bind_interface")
}

// occupies reports whether the listener keeps another one from binding to an address.
func (l Listener) occupies(at netip.AddrPort) bool {
	otherFamily := "ipv4"
	if at.Addr().Is4() {
		otherFamily = "ipv6"
	}
	inFamily := l.Options.Get("socket_domain") != otherFamily && (l.Host == "" || l.addr().Is4() == at.Addr().Is4())
	return l.Port == at.Port() && (l.addr() == at.Addr() || (l.isWildcard() && inFamily))
}

// HasTLS reports whether clients must use TLS.
func (l Listener) HasTLS() bool { return l.Options.Has("certfile", "psk_hint") }

// AuthenticatesByTLS reports whether clients need a certificate or a pre-shared key.
func (l Listener) AuthenticatesByTLS() bool {
	return l.Options.Has("psk_hint") || slices.ContainsFunc(
		[]string{"require_certificate", "use_identity_as_username", "use_subject_as_username"},
		l.Options.isTrue,
	)
}

func (l Listener) speaksMQTT() bool {
	return !l.Options.Has("protocol") || l.Options.Get("protocol") == "mqtt"
}

func (c *Config) isPerListener() bool { return c.Options.isTrue("per_listener_settings") }

// Listeners returns the listeners. sockets holds the host's listening sockets, which settle what the
// files leave open.
func (c *Config) Listeners(sockets []netip.AddrPort) []Listener {
	own := slices.Concat(bindOptions, transportOptions, accessOptions, limitOptions)
	if c.isPerListener() {
		own = append(own, securityOptions...)
	}
	all := []Listener{{Port: Port, origin: stray}} // The first is the default listener.
	current := map[string]int{}                    // Every file begins with the default listener.
	for _, o := range c.Options {
		first, rest, _ := strings.Cut(o.Value, " ")
		port, _ := strconv.ParseUint(first, 10, 16)
		switch {
		case o.Name == "listener":
			host, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			if strings.HasPrefix(host, "#") {
				host = ""
			}
			current[o.File] = len(all)
			all = append(all, Listener{Port: uint16(port), Host: host})
		case o.Name == "port":
			all[0].Port = uint16(port)
			all[0].origin = declared
		case o.Name == "bind_address":
			all[0].Host = first
			all[0].origin = declared
		case slices.Contains(own, o.Name):
			l := &all[current[o.File]]
			l.Options = append(l.Options, o)
		}
	}
	others := all[1:]
	if len(others) == 0 {
		others = []Listener{{Port: Port, Host: "127.0.0.1", origin: builtIn}}
	}
	if all[0].origin == stray && (len(all[0].Options) == 0 || runsWithoutDefault(others, sockets)) {
		return others
	}
	return all
}

// runsWithoutDefault reports whether mosquitto is running, and has not opened the standard port on all addresses.
func runsWithoutDefault(others []Listener, sockets []netip.AddrPort) (runs bool) {
	for _, s := range sockets {
		if s.Port() == Port && s.Addr().IsUnspecified() {
			return false
		}
		runs = runs || slices.ContainsFunc(others, func(l Listener) bool { return l.Port == s.Port() })
	}
	return runs
}

// ListenerAt returns the listener that a listening socket belongs to.
func ListenerAt(listeners []Listener, socket netip.AddrPort) (Listener, bool) {
	i := slices.IndexFunc(listeners, func(l Listener) bool { return l.occupies(socket) })
	if i < 0 { // Its host may be a name.
		i = slices.IndexFunc(listeners, func(l Listener) bool {
			return l.Port == socket.Port() && !l.isLocal() && !l.addr().IsValid()
		})
	}
	if i < 0 {
		return Listener{}, false
	}
	return listeners[i], true
}

// Excludes reports whether mosquitto's listeners for an address's port turn its clients away, although one is on
// all addresses. The kernel's table of sockets shows neither a socket's interface nor that it is only for IPv6.
func Excludes(listeners []Listener, at netip.AddrPort) bool {
	hasWildcard := slices.ContainsFunc(listeners, func(l Listener) bool {
		return l.Port == at.Port() && l.isWildcard()
	})
	return hasWildcard &&
		!slices.ContainsFunc(listeners, func(l Listener) bool { return l.occupies(at) && !l.isOnOtherInterface() })
}

// isOnOtherInterface reports whether the listener is bound to an interface that is not named like sheaf's.
func (l Listener) isOnOtherInterface() bool {
	return l.Options.Has("bind_interface") && !strings.HasPrefix(l.Options.Get("bind_interface"), "sheaf")
}
