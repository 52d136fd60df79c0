package forwarding

import (
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine/host/hostnet"
	"sheaf/internal/base/boundedfile"
)

// After the name of a TUN interface, these suffixes make the name of a stand-in. No interface can have a colon in its name,
// so only that gateway acts on a stand-in's line, and the host skips it like any line for an absent interface.
const (
	// AnyLAN stands for the interface whose network is exactly a named LAN, unless it is an uplink.
	AnyLAN = ":lans"
	// AnyUplink says that a named LAN is on the uplink, as it is beside a router.
	AnyUplink = ":uplink"
)

// IsForTunnel reports whether a setting is that of a TUN interface, or of one of its stand-ins.
func IsForTunnel(setting, tunnel string) bool {
	return slices.Contains([]string{tunnel, tunnel + AnyLAN, tunnel + AnyUplink}, InterfaceOf(setting))
}

// lines has the settings for single interfaces that the files turn on and off.
type lines struct{ on, off []string }

// Saved returns the settings for single interfaces that the files below root turn on.
func Saved(root string) []string { return readLines(root).on }

// IsTurnedOff reports whether the files below root have a line with 0 for an interface. A bridge or bond without a line
// is also turned off by that of a port.
func (v Version) IsTurnedOff(root string, n *hostnet.Network, name string) bool {
	return readLines(root).turnOff(n, v, name)
}

func (l lines) turnOff(n *hostnet.Network, v Version, name string) bool {
	setting := v.Setting(name)
	return slices.Contains(l.off, setting) || (!slices.Contains(l.on, setting) && hasPort(n, name, v.interfacesIn(l.off)))
}

func readLines(root string) (l lines) {
	for _, file := range []string{File, RuntimeFile} {
		text, _ := boundedfile.Read(filepath.Join("/", root, file), MaxFileSize) // Most hosts have neither file.
		l.parse(string(text))
	}
	return l
}

// parse adds a file's lines. The last line for a setting counts.
func (l *lines) parse(text string) {
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		if InterfaceOf(name) == "" {
			continue
		}

		isSame := func(s string) bool { return s == name }
		l.on = slices.DeleteFunc(l.on, isSame)
		l.off = slices.DeleteFunc(l.off, isSame)
		if strings.TrimSpace(value) == "1" {
			l.on = append(l.on, name)
		} else {
			l.off = append(l.off, name)
		}
	}
}

func (l lines) equal(other lines) bool {
	return slices.Equal(l.on, other.on) && slices.Equal(l.off, other.off)
}

// interfacesIn returns the interfaces of those settings that are of this version, without the stand-ins.
func (v Version) interfacesIn(settings []string) (names []string) {
	for _, s := range settings {
		if name := InterfaceOf(s); v.Setting(name) == s && !strings.Contains(name, ":") {
			names = append(names, name)
		}
	}
	return names
}
