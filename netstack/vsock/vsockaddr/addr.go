// Package vsockaddr parses vsock addresses, so that a configuration can be checked without the device of package vsock.
package vsockaddr

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// These are context identifiers (virtio 1.2 section 5.10.4, vsock(7)). CIDs 0, 1 and 2 are reserved for the
// hypervisor, loopback and the host. AnyCID is the wildcard.
const (
	HostCID  = 2
	FirstCID = 3
	AnyCID   = math.MaxUint32
)

// MaxPort is the highest usable port. The next value is the wildcard VMADDR_PORT_ANY (vsock(7)).
const MaxPort = math.MaxUint32 - 1

// ErrAddress is wrapped by errors about an address that cannot be parsed or used.
var ErrAddress = errors.New("not a usable vsock address")

// An Addr is a vsock address in one of these forms:
//
//	vsock:PORT         a port of the host, to which guests connect
//	vsock:GUEST:PORT   a port of a guest, which is identified by its name or CID
//	vsock:/PATH:PORT   a port reached through the hypervisor's Unix socket at PATH: the guest's
//	                   when dialling, and the host's when listening
//
// A connection's remote address identifies the guest by both CID and name, where the Host knows them.
type Addr struct {
	Guest string // the name that was passed to vsock.Host.Plug
	CID   uint32 // 0 if not known
	Path  string // the absolute path of the hypervisor's socket
	Port  uint32 // 1 to 2^32-2
}

// Parse parses an address that begins with "vsock:". The error wraps ErrAddress.
func Parse(s string) (Addr, error) {
	rest, ok := strings.CutPrefix(s, "vsock:")
	if !ok {
		return Addr{}, fmt.Errorf("%q: %w: expected vsock: first", s, ErrAddress)
	}
	var guest string
	if before, after, ok := strings.CutLast(rest, ":"); ok {
		guest = before
		rest = after
		if guest == "" {
			return Addr{}, fmt.Errorf("%q: %w: expected a guest, as in vsock:GUEST:PORT", s, ErrAddress)
		}
	}
	port, err := strconv.ParseUint(rest, 10, 32)
	if err != nil || port == 0 || port > MaxPort {
		return Addr{}, fmt.Errorf("%q: %w: port %q: expected 1 to %d", s, ErrAddress, rest, uint32(MaxPort))
	}
	a := Addr{Port: uint32(port)}
	switch {
	case strings.HasPrefix(guest, "/"):
		a.Path = guest
	case strings.Trim(guest, "0123456789") != "":
		a.Guest = guest
	case guest != "":
		cid, err := strconv.ParseUint(guest, 10, 32)
		if err != nil || cid < FirstCID || cid >= AnyCID {
			return Addr{}, fmt.Errorf("%q: %w: CID %s: a guest CID must be %d to %d",
				s, ErrAddress, guest, FirstCID, uint32(AnyCID-1))
		}
		a.CID = uint32(cid)
	}
	return a, nil
}

// Network returns "vsock".
func (a Addr) Network() string { return "vsock" }

// String formats the address for Parse. If the guest has both a name and a CID, it uses the name.
func (a Addr) String() string {
	switch {
	case a.Path != "":
		return fmt.Sprintf("vsock:%s:%d", a.Path, a.Port)
	case a.Guest != "":
		return fmt.Sprintf("vsock:%s:%d", a.Guest, a.Port)
	case a.CID != 0:
		return fmt.Sprintf("vsock:%d:%d", a.CID, a.Port)
	}
	return fmt.Sprintf("vsock:%d", a.Port)
}
