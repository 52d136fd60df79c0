package config

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"time"

	"sheaf/engine/config/splittimes"
	"sheaf/engine/config/tomlvalue"
	"sheaf/engine/config/topicfilter"
)

// ReflectorPort is the TCP port on which the slim build listens at its TUN interface, to end its clients' connections.
const ReflectorPort = 4749

// Split is the [split] table. If both gateways have it, they end the hosts' TCP connections, and only
// the connections' bytes cross the link. The windows apply to what this gateway sends.
type Split struct {
	// Window is how long a message may wait whose sender does not wait for it. The default is the
	// gateway's window.
	Window Duration `toml:"window"`
	// ConfirmWindow is how long a message may wait that awaits a reply. The default is the smaller of
	// Window and 200 ms.
	ConfirmWindow Duration `toml:"confirm_window"`
	// Urgent lists the filters of topics that are sent at once.
	Urgent Strings `toml:"urgent"`
	// Servers lists the servers, as ADDRESS:PORT, whose clients this gateway splits. The default is
	// every server on a pub-sub port.
	Servers Strings `toml:"server"`
	// Heartbeat is how long the other gateway may be silent before it is asked for a sign of life.
	Heartbeat Duration `toml:"heartbeat"`
	// Redirect is the local port to which a firewall rule redirects clients. No build needs it.
	Redirect int `toml:"redirect"`
}

// Strings is written as one string or a list.
type Strings []string

// UnmarshalTOML accepts a string or an array of strings.
func (s *Strings) UnmarshalTOML(b []byte) (err error) {
	if *s, err = tomlvalue.OneOrMore[string](b); err != nil {
		return errors.New("expected a text in quotes, or a list of them")
	}
	return nil
}

// maxUrgent bounds the filters, because each message is compared with all of them.
const maxUrgent = 256

// SplitWindows returns the effective window and confirm_window. The configuration must have a
// [split] table.
func (c *Config) SplitWindows() (window, confirmWindow time.Duration) {
	window = c.Split.Window.or(min(c.Times().Window, splittimes.MaxWindow))
	return window, c.Split.ConfirmWindow.or(min(window, splittimes.DefaultConfirmWindow))
}

// SplitHeartbeat returns the effective heartbeat. The configuration must have a [split] table.
func (c *Config) SplitHeartbeat() time.Duration {
	return c.Split.Heartbeat.or(splittimes.DefaultHeartbeat)
}

// SplitServers parses the server key.
//
// Only sheaf itself needs this.
func SplitServers(s *Split) (servers []netip.AddrPort, err error) {
	for _, text := range s.Servers {
		server, err := netip.ParseAddrPort(strings.TrimSpace(text))
		if err != nil || server.Port() == 0 || server.Addr().Zone() != "" || server.Addr().IsUnspecified() {
			return nil, fmt.Errorf(
				`[split]: server = %q: expected the address and port that clients connect to, such as "10.2.0.10:1883"`,
				text)
		}
		servers = append(servers, netip.AddrPortFrom(server.Addr().Unmap(), server.Port()))
	}
	return servers, nil
}

// checkSplit validates the [split] table, if there is one.
func (c *Config) checkSplit() error {
	s := c.Split
	if s == nil {
		return nil
	}
	switch heartbeat := c.SplitHeartbeat(); {
	case s.Window.Duration > splittimes.MaxWindow:
		return fmt.Errorf("[split]: window = %q: expected at most 15m", s.Window.Duration)
	case s.ConfirmWindow.Duration > splittimes.MaxWindow:
		return fmt.Errorf("[split]: confirm_window = %q: expected at most 15m", s.ConfirmWindow.Duration)
	case heartbeat < time.Second || heartbeat%time.Second != 0:
		return fmt.Errorf("[split]: heartbeat = %q: expected whole seconds, from 1s to 1h", heartbeat)
	case s.Redirect < 0 || s.Redirect > math.MaxUint16:
		return fmt.Errorf("[split]: redirect = %d: expected a port from 1 to 65535", s.Redirect)
	case s.Redirect != 0 && c.TUN == nil:
		return errors.New("[split]: redirect needs [tun]: remove it, because split mode works without it here")
	case len(s.Urgent) > maxUrgent:
		return fmt.Errorf("[split]: urgent lists %d filters: expected at most %d; use wildcards",
			len(s.Urgent), maxUrgent)
	}
	if _, err := topicfilter.Parse(s.Urgent); err != nil {
		return fmt.Errorf("[split]: urgent = %w", err)
	}
	_, err := SplitServers(s)
	return err
}
