// Package containernet recognises the bridges that Docker and similar programs create for the host's own containers
// and virtual machines. Those programs masquerade what leaves such a bridge.
//
// # Limitations
//
//   - It goes by the interface's name, so it misses a bridge that the user has named.

package tun

import (
	"slices"
	"strings"
)

// prefixes has the beginnings of the default names of Docker, Podman, CNI and containerd, LXC, LXD, Incus,
// libvirt, balena and Home Assistant.
var prefixes = []string{
	"docker", "podman", "cni", "nerdctl", "lxcbr", "lxdbr", "incusbr", "virbr", "balena", "supervisor", "hassio",
}

// networkIDLength is how many hexadecimal digits of a network's ID Docker puts after "br-".
const networkIDLength = 12

// IsBridge reports whether an interface has the name of such a bridge.
func IsBridge(name string) bool {
	if id, ok := strings.CutPrefix(name, "br-"); ok {
		return len(id) == networkIDLength && strings.Trim(id, "0123456789abcdef") == ""
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
