// Package hypervisor writes the settings with which QEMU or libvirt attaches a guest to a gateway's port.
// It also finds the hypervisors that are running, and their users.
package hypervisor

// Settings is what a hypervisor needs for one port.
type Settings struct {
	Text string // Text is for the hypervisor.
	// Notes holds sentences for the user, the last of which introduces Text.
	Notes []string
}
