// Package forwarding keeps a Linux host forwarding between the tunnel and the LANs that the configuration names, without
// the global setting, which would also let the uplink's neighbours into those LANs.
//
// The set-up saves one kernel setting for each interface in [File], and those lines are the operator's consent. A setting
// lasts only as long as its interface, a network manager may reset it, and a LAN may move to another interface. A [Keeper]
// therefore works out from the host's present state which interfaces should forward:
//
//   - An interface that has a line does as that line says.
//   - A bridge or bond that has a named LAN forwards if one of its ports has a line that says so.
//   - Any other interface forwards only for a LAN that no such interface has. It must either succeed an interface that has
//     a line and has gone, or be the only one whose network is exactly that LAN. The latter needs the line for [AnyLAN].
//   - That does not hold for an uplink, a modem, a VPN or a bridge for containers, whose addresses may overlap a LAN by
//     accident. An uplink succeeds an interface only if there is a line for [AnyUplink].
//
// # Limitations
//
//   - IPv6 has such a setting only since Linux 6.17.
//   - The setting selects packets by the interface on which they arrive, and not by their destination.
//   - An uplink that has had no default route cannot be told from a LAN's new interface.
//   - After a reboot, an interface without a line forwards only once the gateway has started.
//   - The host applies a line by the interface's name, so an uplink that gets a LAN's former name forwards.
package forwarding

import (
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

func versionOf(p netip.Prefix) Version {
	if IPv4.Has(p) {
		return IPv4
	}
	return IPv6
}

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

// IsOn reports whether the host forwards any of the packets of an IP version that arrive on an interface.
func (v Version) IsOn(root, iface string) bool {
	return slices.ContainsFunc([]string{v.Global, v.Setting(iface)}, func(s string) bool {
		value := valueAt(settingPath(root, s))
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

func settingPath(root, setting string) string { return filepath.Join("/", root, "proc/sys", setting) }

// valueAt returns "" if the kernel has no such setting.
func valueAt(path string) string {
	const maxValue = 64
	b, _ := boundedfile.Read(path, maxValue)
	return strings.TrimSpace(string(b))
}
