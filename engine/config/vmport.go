package config

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	"sheaf/engine/config/tomlvalue"
)

// VMPort is a [[vm.port]] table, which connects one guest's NIC or vsock device. See [tomlvalue.VMPort].
type VMPort = tomlvalue.VMPort

// These are the kinds of port.
const (
	KindVhostUser = tomlvalue.KindVhostUser // This is a NIC in shared memory.
	KindStream    = tomlvalue.KindStream    // This is QEMU's -netdev stream.
	KindDgram     = tomlvalue.KindDgram     // This is QEMU's -netdev dgram.
	KindPasst     = tomlvalue.KindPasst     // This is QEMU's -netdev passt.
	KindVsock     = tomlvalue.KindVsock     // This is a vsock device instead of a NIC.
)

// PortKinds lists the kinds of port.
var PortKinds = tomlvalue.PortKinds

const (
	// A port's name is also its guest's host name (RFC 1035 section 2.3.4).
	maxPortName = 63
	// Linux limits a login name to this length (LOGIN_NAME_MAX, less the terminating zero).
	maxUserName = 255
	// CIDs 0 and 1 are reserved, 2 is the host, and the highest is a wildcard (virtio 1.2
	// section 5.10.4).
	minCID, maxCID = 3, 1<<32 - 2
)

// resolvePort resolves a relative socket path against dir.
func resolvePort(p *VMPort, dir string) {
	if kind, path, ok := strings.Cut(p.At, ":"); ok && path != "" && !filepath.IsAbs(path) {
		p.At = kind + ":" + filepath.Join(dir, path)
	}
}

func checkPort(p *VMPort) error {
	if err := checkPortName(p.Name); err != nil {
		return err
	}
	kind := p.Kind()
	path := p.Path()
	switch {
	case p.At == "":
		return errors.New(
			`at is missing: set it to KIND:PATH of the socket, for example "vhost-user:/run/sheaf/meter-1.sock"`)
	case kind == "":
		return fmt.Errorf("at = %q: expected KIND:PATH, where KIND is one of %s", p.At, strings.Join(PortKinds, ", "))
	case path == "":
		return fmt.Errorf(`at = %q: the path of the socket is missing, for example "%s:/run/sheaf/meter-1.sock"`,
			p.At, kind)
	case len(path) > MaxSocketPath:
		return fmt.Errorf("at = %q: the path has %d bytes, but a socket path is limited to %d: choose a shorter one",
			p.At, len(path), MaxSocketPath)
	case p.Dial && (kind == KindDgram || kind == KindPasst):
		return fmt.Errorf("dial applies only to %s, %s and %s: for %s the gateway creates the socket; remove it",
			KindVhostUser, KindStream, KindVsock, kind)
	case p.Dial && p.User != "":
		return errors.New(
			"user applies only to a socket that the gateway creates, and with dial the hypervisor creates it: remove one of the two")
	case len(p.User) > maxUserName || strings.ContainsAny(p.User, ": \t\n"):
		return fmt.Errorf("user = %q: expected the name or number of one user, for example libvirt-qemu", p.User)
	}
	if kind == KindVsock {
		switch {
		case p.MAC != "":
			return fmt.Errorf("mac is for a NIC, and %s has none: remove it", KindVsock)
		case p.CID < minCID || p.CID > maxCID:
			return fmt.Errorf("cid = %d: a %s port needs the guest's CID, from %d to %d",
				p.CID, KindVsock, minCID, uint32(maxCID))
		}
	} else if p.CID != 0 {
		return fmt.Errorf("cid is for %s, and this is %s: remove it", KindVsock, kind)
	}
	if p.MAC != "" {
		if mac, err := net.ParseMAC(p.MAC); err != nil || len(mac) != 6 ||
			mac[0]&1 != 0 || bytes.Equal(mac, make([]byte, 6)) {
			return fmt.Errorf("mac = %q: expected a unicast MAC address, for example 52:54:00:12:34:01", p.MAC)
		}
	}
	var seen [2]bool
	for _, a := range p.Address {
		family := 0
		if a.Addr().Is6() {
			family = 1
		}
		switch {
		case a.Bits() != a.Addr().BitLen():
			return fmt.Errorf("address %v: expected an address without a prefix length, for example %v",
				a.Prefix, a.Addr())
		case seen[family]:
			return fmt.Errorf("address %v: at most one IPv4 and one IPv6 address are allowed", a.Addr())
		}
		seen[family] = true
	}
	return nil
}

// checkPortName checks that a name is usable as a file name and in vsock:GUEST:PORT, where a
// number means a CID.
func checkPortName(name string) error {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	switch {
	case name == "" || len(name) > maxPortName:
		return fmt.Errorf("name = %q: expected 1 to %d characters", name, maxPortName)
	case strings.Trim(name, letters+"0123456789-_.") != "":
		return fmt.Errorf("name = %q: expected letters, digits, -, _ and . only", name)
	case strings.HasPrefix(name, ".") || strings.HasPrefix(name, "-"):
		return fmt.Errorf("name = %q: expected a letter, a digit or _ first", name)
	case !strings.ContainsAny(name, letters):
		return fmt.Errorf("name = %q: expected a letter in it, since a number is a CID", name)
	}
	return nil
}
