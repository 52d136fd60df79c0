package hostsetup

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"sheaf/tools/sheaf/internal/display"
)

const mqttPort = 1883

// Listeners holds the local addresses of a host's servers.
type Listeners []netip.AddrPort

// Serve reports whether one of the servers accepts clients at an address.
func (l Listeners) Serve(at netip.AddrPort) bool {
	return slices.ContainsFunc(l, func(s netip.AddrPort) bool {
		a := s.Addr()
		return s.Port() == at.Port() && (a == at.Addr() || a == netip.IPv6Unspecified() || a.IsUnspecified() && at.Addr().Is4())
	})
}

// Listeners returns the listening TCP sockets and the unconnected UDP sockets on a port.
func (h *Host) Listeners(port uint16) (all Listeners, err error) {
	for _, table := range []struct{ name, state string }{{"tcp", "0A"}, {"tcp6", "0A"}, {"udp", "07"}, {"udp6", "07"}} {
		f, err := os.Open(h.file("/proc/net/" + table.name))
		if errors.Is(err, fs.ErrNotExist) && table.name != "tcp" {
			continue
		} else if err != nil {
			return nil, err
		}
		lines := bufio.NewScanner(f)
		for lines.Scan() {
			if words := strings.Fields(lines.Text()); len(words) > 3 && words[3] == table.state {
				if at, ok := parseSocket(words[1]); ok && at.Port() == port {
					all = append(all, at)
				}
			}
		}
		if err := errors.Join(lines.Err(), f.Close()); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// parseSocket parses an address of /proc/net/tcp, which is printed as 32-bit words in the host's
// byte order.
func parseSocket(text string) (netip.AddrPort, bool) {
	digits, service, _ := strings.Cut(text, ":")
	var b []byte
	for ; len(digits) >= 8; digits = digits[8:] {
		word, err := strconv.ParseUint(digits[:8], 16, 32)
		if err != nil {
			return netip.AddrPort{}, false
		}
		b = binary.NativeEndian.AppendUint32(b, uint32(word))
	}
	a, ok := netip.AddrFromSlice(b)
	port, err := strconv.ParseUint(service, 16, 16)
	return netip.AddrPortFrom(a.Unmap(), uint16(port)), ok && err == nil
}

// BrokerAdvice says how to make this host's broker serve sites at addresses that have the same
// port. It returns a sentence without its final punctuation, and any commands to run.
//
// The broker must not listen on all addresses, which would expose it to the Internet. But the
// tunnel address does not exist yet when the broker starts at boot, so the kernel has to allow
// binding to it. Hosts on the same link can reach that address too, hence the password.
func (h *Host) BrokerAdvice(at []netip.AddrPort) (advice string, run []string) {
	var settings []setting
	for _, a := range at {
		s := setting{"net/ipv4/ip_nonlocal_bind", "1"}
		if a.Addr().Is6() {
			s.name = "net/ipv6/ip_nonlocal_bind"
		}
		if !slices.Contains(settings, s) {
			settings = append(settings, s)
		}
	}
	run = h.sysctlCommands(settings)
	if at[0].Port() != mqttPort || !h.hasStockMosquitto() {
		example := ""
		if at[0].Port() == mqttPort {
			example = fmt.Sprintf(` (mosquitto: "listener %d %v", "allow_anonymous false" and "password_file FILE", which apply to all its listeners)`, mqttPort, at[0].Addr())
		}
		return fmt.Sprintf("Make the broker listen on %s and require authentication there%s. So that it can start before the tunnel, run", display.List(at), example), run
	}
	advice = fmt.Sprintf(`Make mosquitto listen on %s, also after a reboot, and choose a password for the user "site". %s`, display.List(at), localClientsNote)
	return advice, append(run, h.mosquittoRecipe(at)...)
}

// ByPort groups addresses by their port, in the order of first appearance.
func ByPort(all []netip.AddrPort) (groups [][]netip.AddrPort) {
	for _, at := range all {
		i := slices.IndexFunc(groups, func(g []netip.AddrPort) bool { return g[0].Port() == at.Port() })
		if i < 0 {
			groups = append(groups, []netip.AddrPort{at})
		} else if !slices.Contains(groups[i], at) {
			groups[i] = append(groups[i], at)
		}
	}
	return groups
}

// brokers returns a step for each broker that does not yet listen where sites expect it.
func (h *Host) brokers(all []netip.AddrPort) (steps []step) {
	for _, at := range ByPort(all) {
		listeners, _ := h.Listeners(at[0].Port()) // Without them, the advice does no harm.
		if slices.ContainsFunc(at, func(a netip.AddrPort) bool { return !listeners.Serve(a) }) {
			advice, run := h.BrokerAdvice(at)
			steps = append(steps, step{advice, run})
		}
	}
	return steps
}
