package hostsetup

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sheaf/netstack/boundedfile"
	"sheaf/tools/sheaf/internal/display"
)

const (
	mqttPort           = 1883
	mosquittoMain      = "/etc/mosquitto/mosquitto.conf"
	mosquittoFile      = "/etc/mosquitto/conf.d/sheaf.conf"
	mosquittoPasswords = "/etc/mosquitto/sheaf.passwd"
	maxMosquittoSize   = 1 << 20
)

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
			example = fmt.Sprintf(` (mosquitto: "listener %d %v", "allow_anonymous false" and "password_file FILE")`, mqttPort, at[0].Addr())
		}
		return fmt.Sprintf("Make the broker listen on %s and require authentication there%s. So that it can start before the tunnel, run", display.List(at), example), run
	}
	// The first listener line ends mosquitto's default, so the one for local clients is restated.
	lines := []string{"per_listener_settings true", fmt.Sprint("listener ", mqttPort, " 127.0.0.1"), "allow_anonymous true"}
	if h.sysctl("net/ipv6/conf/lo/disable_ipv6") == "0" {
		lines = append(lines, fmt.Sprint("listener ", mqttPort, " ::1"), "allow_anonymous true")
	}
	for _, a := range at {
		lines = append(lines, fmt.Sprint("listener ", mqttPort, " ", a.Addr()), "allow_anonymous false", "password_file "+mosquittoPasswords)
	}
	run = append(run,
		fmt.Sprintf(`printf '%%s\n' '%s' | %s`, strings.Join(lines, "' '"), h.asRoot("tee " + mosquittoFile)[0]),
		strings.Join(h.asRoot("touch "+mosquittoPasswords, "chown mosquitto "+mosquittoPasswords, "chmod 600 "+mosquittoPasswords), " && "),
		// The prompt is on the last line, because it would read any further pasted lines.
		strings.Join(h.asRoot("mosquitto_passwd "+mosquittoPasswords+" site", "service mosquitto restart"), " && "))
	return fmt.Sprintf(`Make mosquitto listen on %s, also after a reboot, and choose a password for the user "site"`, display.List(at)), run
}

// mosquittoAccess matches the options that our file would conflict with or override.
var mosquittoAccess = regexp.MustCompile(`(?m)^\s*(listener|port|bind_address|per_listener_settings|allow_\w+|(password|acl|psk)_file|(auth_|global_)?plugin|auto_id_prefix)\s`)

// hasStockMosquitto reports whether mosquitto reads our file, and has no other settings for
// listeners or authentication.
func (h *Host) hasStockMosquitto() bool {
	main, _ := boundedfile.Read(h.file(mosquittoMain), maxMosquittoSize)
	if !strings.Contains(string(main), "\ninclude_dir "+filepath.Dir(mosquittoFile)) || mosquittoAccess.Match(main) {
		return false
	}
	dir := h.file(filepath.Dir(mosquittoFile))
	files, err := os.ReadDir(dir)
	return err == nil && !slices.ContainsFunc(files, func(f fs.DirEntry) bool {
		if filepath.Ext(f.Name()) != ".conf" || f.Name() == filepath.Base(mosquittoFile) {
			return false
		}
		text, err := boundedfile.Read(filepath.Join(dir, f.Name()), maxMosquittoSize)
		return err != nil || mosquittoAccess.Match(text)
	})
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
