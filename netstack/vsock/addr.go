package vsock

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// These are context identifiers (virtio 1.2 section 5.10.4, vsock(7)). CIDs 0, 1 and 2 are reserved for the
// hypervisor, loopback and the host. anyCID is the wildcard.
const (
	hostCID  = 2
	firstCID = 3
	anyCID   = math.MaxUint32
)

// maxPort is the highest usable port. The next value is the wildcard VMADDR_PORT_ANY (vsock(7)).
const maxPort = math.MaxUint32 - 1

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
	Guest string // the name that was passed to Host.Plug
	CID   uint32 // 0 if not known
	Path  string // the absolute path of the hypervisor's socket
	Port  uint32 // 1 to 2^32-2
}

// ParseAddr parses an address that begins with "vsock:". The error wraps ErrAddress.
func ParseAddr(s string) (Addr, error) {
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
	if err != nil || port == 0 || port > maxPort {
		return Addr{}, fmt.Errorf("%q: %w: port %q: expected 1 to %d", s, ErrAddress, rest, uint32(maxPort))
	}
	a := Addr{Port: uint32(port)}
	switch {
	case strings.HasPrefix(guest, "/"):
		a.Path = guest
	case strings.Trim(guest, "0123456789") != "":
		a.Guest = guest
	case guest != "":
		cid, err := strconv.ParseUint(guest, 10, 32)
		if err != nil || cid < firstCID || cid >= anyCID {
			return Addr{}, fmt.Errorf("%q: %w: CID %s: a guest CID must be %d to %d",
				s, ErrAddress, guest, firstCID, uint32(anyCID-1))
		}
		a.CID = uint32(cid)
	}
	return a, nil
}

// Network returns "vsock".
func (a Addr) Network() string { return "vsock" }

// String formats the address for ParseAddr. If the guest has both a name and a CID, it uses the name.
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

// isHost reports whether a has the form vsock:PORT.
func (a Addr) isHost() bool { return a.Path == "" && a.Guest == "" && a.CID == 0 }
