package tun

import (
	"slices"
	"strings"
)

// containerBridgePrefixes has the beginnings of the default names of Docker, Podman, CNI and containerd, LXC, LXD,
// Incus, libvirt, balena and Home Assistant.
var containerBridgePrefixes = []string{
	"docker", "podman", "cni", "nerdctl", "lxcbr", "lxdbr", "incusbr", "virbr", "balena", "supervisor", "hassio",
}

// dockerNetworkIDLength is how many hexadecimal digits of a network's ID Docker puts after "br-".
const dockerNetworkIDLength = 12

// IsContainerBridge reports whether an interface is a bridge that Docker or a similar program has created for the
// host's own containers and virtual machines. Those programs masquerade what leaves such a bridge. It goes by the
// interface's name, so it misses a bridge that the user has named.
func IsContainerBridge(name string) bool {
	if id, ok := strings.CutPrefix(name, "br-"); ok {
		return len(id) == dockerNetworkIDLength && strings.Trim(id, "0123456789abcdef") == ""
	}
	return slices.ContainsFunc(containerBridgePrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}
