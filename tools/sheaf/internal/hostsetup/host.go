// Package hostsetup prepares a host for a new gateway. It offers to enable forwarding and the
// service, and prints the commands for whatever remains. It never changes a firewall or a route.
package hostsetup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A Host gives access to the operating system. Tests substitute its files and programs.
type Host struct {
	Root string // Root is prepended to the paths of system files.
	// Attached holds the addresses of the interfaces, with their prefix lengths.
	Attached []netip.Prefix
	// Run runs a command line, whose words are separated by spaces, and returns its output.
	Run func(ctx context.Context, command string) (string, error)
}

// Local returns this machine.
func Local() *Host {
	h := &Host{Run: run}
	addresses, _ := net.InterfaceAddrs() // Without them, conflicts show when the gateway starts.
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			h.Attached = append(h.Attached, p)
		}
	}
	return h
}

func run(ctx context.Context, command string) (string, error) {
	args := strings.Fields(command)
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", command, err, text)
	}
	return text, nil
}

// query returns the output of a command, or "" if it fails.
func (h *Host) query(ctx context.Context, command string) string {
	out, _ := h.Run(ctx, command)
	return out
}

func (h *Host) file(path string) string { return filepath.Join("/", h.Root, path) }

func (h *Host) has(path string) bool {
	_, err := os.Stat(h.file(path))
	return err == nil
}

func (h *Host) isOpenWrt() bool { return h.has("/etc/openwrt_release") }

// DefaultConfig returns the path of the configuration that the service reads.
func (h *Host) DefaultConfig() string { return h.file("/etc/sheaf/sheaf.toml") }

// StateDir returns where a gateway with this configuration can keep files across reboots, or ""
// for the configuration's own directory. The systemd unit cannot write to /etc, and OpenWrt
// keeps /var in RAM.
func (h *Host) StateDir(config string) string {
	if config != h.DefaultConfig() || h.isOpenWrt() {
		return ""
	}
	return h.file("/var/lib/sheaf")
}

// A Gateway describes what a new gateway needs from its host.
type Gateway struct {
	Config  string         // Config is the absolute path of its configuration.
	Listen  uint16         // Listen is the port on which it accepts peers, or 0.
	Brokers []uint16       // Brokers lists the host's own ports that peers use.
	LANs    []netip.Prefix // LANs lists the networks for which it forwards.
	Remote  []netip.Prefix // Remote lists the prefixes that the LANs must route to it.
}

// An offer is a change that needs the user's consent. If apply is nil, it is only printed.
type offer struct {
	question, done string
	manual         step
	apply          func() error
}

// A step is something that is left for the user to do.
type step struct {
	heading  string
	commands []string
}

func (s step) write(w io.Writer) {
	if len(s.commands) > 0 {
		fmt.Fprintf(w, "\n%s:\n\n    %s\n", s.heading, strings.Join(s.commands, "\n    "))
	}
}

// Prepare makes the changes that agree accepts, and prints the remaining steps, including any
// that failed. It reports whether it has started the gateway.
func (h *Host) Prepare(ctx context.Context, g Gateway, agree func(question string) bool, w io.Writer) (started bool, err error) {
	steps := []step{h.firewall(ctx, g)}
	propose := func(o offer) bool {
		if o.apply != nil && agree(o.question) {
			failure := o.apply()
			if err = errors.Join(err, failure); failure == nil {
				fmt.Fprintln(w, o.done)
				return true
			}
		}
		steps = append(steps, o.manual)
		return false
	}
	propose(h.forwarding(g.LANs))
	started = propose(h.service(ctx, g.Config))
	for _, s := range steps {
		s.write(w)
	}
	h.WriteRoutes(w, g.LANs, g.Remote)
	return started, err
}

// WriteRoutes prints the routes that lead from the LANs through this host to remote prefixes.
func (h *Host) WriteRoutes(w io.Writer, lans, remote []netip.Prefix) {
	for _, lan := range lans {
		s := step{heading: fmt.Sprintf("Unless this host is the default router of %v, run on that router or on each host", lan)}
		via := "NEXT_HOP"
		for _, own := range h.Attached {
			if own.Overlaps(lan) {
				via = own.Addr().String()
			}
		}
		if via == "NEXT_HOP" {
			s.heading = fmt.Sprintf("This host has no address in %v. Run on the routers in between, with their next hop to this host", lan)
		}
		for _, p := range remote {
			if p.Addr().Is4() == lan.Addr().Is4() {
				s.commands = append(s.commands, fmt.Sprintf("sudo ip route add %v via %s", p, via))
			}
		}
		s.write(w)
	}
}

// asRoot prefixes commands with sudo, except on OpenWrt, which has none.
func (h *Host) asRoot(commands ...string) []string {
	if h.isOpenWrt() {
		return commands
	}
	var out []string
	for _, c := range commands {
		out = append(out, "sudo "+c)
	}
	return out
}
