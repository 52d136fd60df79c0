package tomlvalue

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// VMPort is a [[vm.port]] table, which connects one guest's NIC or vsock device.
type VMPort struct {
	Name    string   `toml:"name" json:"name"`
	At      string   `toml:"at" json:"at" input:"scheme"`               // At is KIND:PATH of a Unix socket.
	Dial    bool     `toml:"dial" json:"dial,omitempty"`                // Dial means that the hypervisor listens.
	MAC     string   `toml:"mac" json:"mac,omitempty"`                  // MAC is learned if empty.
	Address Prefixes `toml:"address" json:"address,omitempty,omitzero"` // Address is leased if empty.
	CID     uint32   `toml:"cid" json:"cid,omitempty"`                  // CID is the guest's vsock context ID.
	// User runs the hypervisor, and may connect to the socket.
	User string `toml:"user" json:"user,omitempty"`
}

// These are the kinds of port.
const (
	KindVhostUser = "vhost-user"       // This is a NIC in shared memory.
	KindStream    = "stream"           // This is QEMU's -netdev stream.
	KindDgram     = "dgram"            // This is QEMU's -netdev dgram.
	KindPasst     = "passt"            // This is QEMU's -netdev passt.
	KindVsock     = "vhost-user-vsock" // This is a vsock device instead of a NIC.
)

// PortKinds lists the kinds of port.
var PortKinds = []string{KindVhostUser, KindStream, KindDgram, KindPasst, KindVsock}

// Kind returns the kind of the port, or "" if it is unknown.
func (p *VMPort) Kind() string {
	kind, _, _ := strings.Cut(p.At, ":")
	if !slices.Contains(PortKinds, kind) {
		return ""
	}
	return kind
}

// Path returns the path of the port's socket.
func (p *VMPort) Path() string {
	_, path, _ := strings.Cut(p.At, ":")
	return path
}

// Addresses returns the guest's static addresses.
func (p *VMPort) Addresses() []netip.Addr {
	var all []netip.Addr
	for _, a := range p.Address {
		all = append(all, a.Addr())
	}
	return all
}

// HardwareAddr returns the guest's MAC address, or nil if none is configured.
func (p *VMPort) HardwareAddr() net.HardwareAddr {
	mac, _ := net.ParseMAC(p.MAC) // This was validated earlier.
	return mac
}

// Same reports whether two ports have the same configuration.
func (p *VMPort) Same(q *VMPort) bool {
	return p.Name == q.Name && p.At == q.At && p.Dial == q.Dial && p.MAC == q.MAC &&
		p.CID == q.CID && p.User == q.User && slices.Equal(p.Address, q.Address)
}
