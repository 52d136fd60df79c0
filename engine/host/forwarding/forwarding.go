// Package forwarding names the kernel settings with which a Linux host forwards the packets that arrive on single
// interfaces, and restores those that the host's set-up has saved.
//
// Such a setting lasts only as long as its interface. A gateway's TUN interface is new at each start, a LAN's interface
// may appear after the host has applied its settings at boot, and a network manager may reset it. udev covers some of
// these cases, but not every host has udev, so the gateway applies the saved settings too.
//
// Limitations: IPv6 has such a setting only since Linux 6.17. The setting selects packets by the interface on which they
// arrive, and not by their destination.
package forwarding

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/internal/base/boundedfile"
)

const (
	// File keeps the kernel settings that a gateway needs, in the format of sysctl.d(5).
	File = "/etc/sysctl.d/90-sheaf.conf"
	// RuntimeFile keeps them until the next reboot, if File cannot be written.
	RuntimeFile = "/run/sysctl.d/90-sheaf.conf"
	// MaxFileSize limits the bytes of either file.
	MaxFileSize = 64 << 10
)

// A Version has the settings of one IP version. Their names have slashes, because interface names may have dots.
type Version struct {
	// Global is the setting that makes all interfaces forward.
	Global               string
	name, prefix, suffix string
}

// These are the IP versions.
var (
	IPv4 = Version{"net/ipv4/ip_forward", "IPv4", "net/ipv4/conf/", "/forwarding"}
	IPv6 = Version{"net/ipv6/conf/all/forwarding", "IPv6", "net/ipv6/conf/", "/force_forwarding"}
)

func (v Version) String() string { return v.name }

// Has reports whether a prefix is of this version.
func (v Version) Has(p netip.Prefix) bool { return p.Addr().Is4() == (v == IPv4) }

// Setting returns the name of the setting for one interface.
func (v Version) Setting(iface string) string { return v.prefix + iface + v.suffix }

// InterfaceOf returns the single interface whose forwarding a setting controls, or "".
func InterfaceOf(setting string) string {
	for _, v := range []Version{IPv4, IPv6} {
		iface := strings.TrimSuffix(strings.TrimPrefix(setting, v.prefix), v.suffix)
		isSingle := !strings.Contains(iface, "/") && !slices.Contains([]string{"all", "default", ".", ".."}, iface)
		if isSingle && v.Setting(iface) == setting {
			return iface
		}
	}
	return ""
}

// Saved returns the settings for single interfaces that the files below root turn on.
func Saved(root string) (settings []string) {
	for _, file := range []string{File, RuntimeFile} {
		text, _ := boundedfile.Read(filepath.Join("/", root, file), MaxFileSize) // Most hosts have neither file.
		settings = append(settings, parse(string(text))...)
	}
	return settings
}

// parse returns the settings for single interfaces whose last line turns them on.
func parse(text string) (settings []string) {
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		if InterfaceOf(name) == "" {
			continue
		}
		settings = slices.DeleteFunc(settings, func(s string) bool { return s == name })
		if strings.TrimSpace(value) == "1" {
			settings = append(settings, name)
		}
	}
	return settings
}

// Restore turns the saved settings on, as far as their interfaces exist. It changes nothing unless one of them is for the
// gateway's TUN interface, because they then belong to another gateway.
func Restore(root, tunnel string) (all error) {
	settings := Saved(root)
	if !slices.ContainsFunc(settings, func(s string) bool { return InterfaceOf(s) == tunnel }) {
		return nil
	}

	for _, s := range settings {
		path := filepath.Join("/", root, "proc/sys", s)
		if valueAt(path) != "0" {
			continue
		}
		if err := os.WriteFile(path, []byte("1"), 0o644); !errors.Is(err, fs.ErrNotExist) {
			all = errors.Join(all, err)
		}
	}
	return all
}

// IsOn reports whether the host forwards any of the packets of an IP version that arrive on an interface.
func (v Version) IsOn(root, iface string) bool {
	return slices.ContainsFunc([]string{v.Global, v.Setting(iface)}, func(s string) bool {
		value := valueAt(filepath.Join("/", root, "proc/sys", s))
		return value != "" && value != "0"
	})
}

// IsAnyOn reports whether the host forwards the packets of any interface.
func IsAnyOn(root string) bool {
	for _, v := range []Version{IPv4, IPv6} {
		interfaces, _ := os.ReadDir(filepath.Join("/", root, "proc/sys", v.prefix)) // The host may lack this version.
		if slices.ContainsFunc(interfaces, func(i fs.DirEntry) bool { return v.IsOn(root, i.Name()) }) {
			return true
		}
	}
	return false
}

// valueAt returns "" if the kernel has no such setting.
func valueAt(path string) string {
	const maxValue = 64
	b, _ := boundedfile.Read(path, maxValue)
	return strings.TrimSpace(string(b))
}
