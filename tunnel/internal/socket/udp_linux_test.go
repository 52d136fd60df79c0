package socket

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// Routing failures count as route errors. EMSGSIZE does not, because path MTU
// discovery needs it.
func TestRouteErrors(t *testing.T) {
	for err, want := range map[error]bool{
		unix.ENETUNREACH: true, unix.EHOSTUNREACH: true, unix.EADDRNOTAVAIL: true,
		unix.EMSGSIZE: false, unix.EINVAL: false, net.ErrClosed: false,
	} {
		if got := isRouteError(&net.OpError{Op: "write", Err: err}); got != want {
			t.Errorf("%v passes: %v", err, got)
		}
	}
}

// A missing route is an error during the handshake, and counts as packet loss
// afterwards.
func TestSocketWithoutRoute(t *testing.T) {
	runtime.LockOSThread() // The thread stays locked, so it ends with the test.
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs root for a network namespace: %v", err)
	}
	udp, err := net.ListenUDP("udp4", nil)
	if err != nil {
		t.Fatal(err)
	}
	s := NewUDP(newHostUDP(udp), UDPConfig{Meter: NewMeter()})
	send := func() error {
		_, _, err := s.WriteMsgUDP([]byte("x"), nil, &net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 4747})
		return err
	}
	if err := send(); !errors.Is(err, unix.ENETUNREACH) {
		t.Errorf("while calling: %v", err)
	}
	s.Establish()
	if err := send(); err != nil {
		t.Errorf("established: %v", err)
	}
	s.Close()
	if err := send(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closed: %v", err)
	}
}

func TestECNMarksAreRemoved(t *testing.T) {
	source := FromSource(netip.MustParseAddr("127.0.0.1"))
	for level, option := range map[int32]int32{unix.IPPROTO_IP: unix.IP_TOS, unix.IPPROTO_IPV6: unix.IPV6_TCLASS} {
		h, mark := unix.Cmsghdr{Level: level, Type: option}, make([]byte, unix.CmsgSpace(4))
		h.SetLen(unix.CmsgLen(4))
		_, err := binary.Encode(mark, binary.NativeEndian, h)
		must(t, err)
		out := recordingConn{packets: make(chan string, 1)}
		NewUDP(out, UDPConfig{Meter: NewMeter()}).WriteMsgUDP(nil, slices.Concat(source, mark), nil)
		if got := <-out.packets; got != string(source) {
			t.Errorf("control messages %x, want %x", got, source)
		}
	}
}
