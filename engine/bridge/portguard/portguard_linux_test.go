package portguard

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/testbed/sandboxed"
)

const (
	port      = 18830
	gateway   = 65532
	otherUser = 65533
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// enterNamespace moves the test's thread into a new network namespace.
func enterNamespace(t *testing.T) {
	sandboxed.Skip(t, "nftables")
	runtime.LockOSThread() // The thread ends with the test.
	if os.Geteuid() != 0 || unix.Unshare(unix.CLONE_NEWNET) != nil {
		t.Skip("needs root and network namespaces")
	}
	lo, err := netlink.LinkByName("lo")
	must(t, err)
	must(t, netlink.LinkSetUp(lo))
	if _, err := IsReserved(port); errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPROTONOSUPPORT) {
		t.Skip("needs nftables")
	}
}

// listenAs returns a socket that belongs to a user. It listens on all addresses.
func listenAs(t *testing.T, uid, port int) net.Listener {
	t.Helper()
	must(t, unix.Setfsuid(uid))
	l, err := net.Listen("tcp", fmt.Sprint(":", port))
	must(t, unix.Setfsuid(0))
	must(t, err)
	return l
}

// wantServes checks whether a user's listener can complete a handshake.
func wantServes(t *testing.T, uid, port int, want bool) {
	t.Helper()
	defer listenAs(t, uid, port).Close()
	timeout := time.Minute
	if !want {
		timeout = 200 * time.Millisecond
	}
	c, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", port), timeout)
	if err == nil {
		c.Close()
	}
	if (err == nil) != want {
		t.Errorf("connecting to user %d on port %d: got the error %v, want a connection: %t", uid, port, err, want)
	}
}

func wantReserved(t *testing.T, want bool) {
	t.Helper()
	if got, err := IsReserved(port); got != want || err != nil {
		t.Errorf("IsReserved = %t, %v, want %t", got, err, want)
	}
}

func TestOnlyTheUserAndRootCanServe(t *testing.T) {
	enterNamespace(t)
	wantReserved(t, false)
	must(t, Reserve(port, otherUser))
	must(t, Reserve(port, gateway))
	wantReserved(t, true)
	wantServes(t, gateway, port, true)
	wantServes(t, 0, port, true)
	wantServes(t, otherUser, port, false)
	wantServes(t, otherUser, port+1, true)

	must(t, Release(port))
	must(t, Release(port))
	wantReserved(t, false)
	wantServes(t, otherUser, port, true)
}

func TestReservationThatBlocksItsUserIsReleased(t *testing.T) {
	enterNamespace(t)
	defer listenAs(t, gateway, port).Close()
	must(t, Reserve(port, gateway))
	must(t, Verify(port))
	wantReserved(t, true)

	must(t, Reserve(port, otherUser))
	if err := Verify(port); err == nil {
		t.Error("Verify has passed a reservation that blocks the listener")
	}
	wantReserved(t, false)
}
