package tun

import "testing"

func TestIsContainerBridge(t *testing.T) {
	for name, want := range map[string]bool{
		"docker0": true, "docker_gwbridge": true, "br-3f9a1c07d2e4": true, "podman1": true, "cni-podman0": true, "lxdbr0": true,
		"br-lan": false, "br-cafe": false, "br-guest-floor2": false, "br0": false, "eth0": false,
	} {
		if IsContainerBridge(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}
