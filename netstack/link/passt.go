//go:build linux

package link

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// handoverTimeout limits how long a helper process may take to pass the guest's socket after connecting. Other
// connections wait meanwhile. tools/passt passes it immediately.
const handoverTimeout = time.Second

// errNoSocket reports that a helper process connected but passed no usable socket.
var errNoSocket = errors.New("no guest socket was received")

// OpenPasst returns a Stream for QEMU's -netdev passt, available since QEMU 10.1. QEMU creates a socket pair,
// starts a helper program with one end as descriptor 3, and restarts the helper if it exits (net/passt.c).
// tools/passt is such a helper. It connects to the gateway at Config.Path and passes the descriptor in a one-byte
// message (SCM_RIGHTS, unix(7)). It then stays alive until the gateway closes that connection, because QEMU
// expects to kill it on exit. The socket pair carries the same framing as any Stream.
//
// Guests that would reach passt's own socket with -netdev stream need only [OpenStream].
func OpenPasst(c Config) (*Stream, error) {
	if c.Dial {
		return nil, fmt.Errorf("passt: %w: this port type cannot dial", ErrPath)
	}
	s, err := OpenStream(c)
	if err != nil {
		return nil, err
	}
	s.viaHelper = true
	return s, nil
}

// receiveGuest returns the guest socket that the helper process passes, followed by helper itself. It closes
// helper on error.
func receiveGuest(helper *net.UnixConn) (guest, _ *net.UnixConn, err error) {
	guest, err = receiveSocket(helper)
	if err != nil {
		helper.Close()
		return nil, nil, err
	}
	return guest, helper, nil
}

// receiveSocket receives exactly one descriptor, which must be a connected Unix stream socket.
func receiveSocket(helper *net.UnixConn) (*net.UnixConn, error) {
	_ = helper.SetReadDeadline(time.Now().Add(handoverTimeout))
	space := make([]byte, unix.CmsgSpace(4)) // Padding leaves room for two descriptors.
	_, n, _, _, err := helper.ReadMsgUnix(make([]byte, 1), space)
	if err != nil {
		return nil, err
	}
	files := received(space[:n])
	defer func() {
		for _, f := range files { // FileConn duplicates the descriptor.
			f.Close()
		}
	}()
	if len(files) != 1 {
		return nil, errNoSocket
	}
	c, err := net.FileConn(files[0])
	if err != nil {
		return nil, err
	}
	guest, ok := c.(*net.UnixConn)
	if !ok || guest.LocalAddr().Network() != "unix" {
		c.Close()
		return nil, errNoSocket
	}
	return guest, nil
}

// received returns the descriptors that the control messages carry. The caller must close them.
func received(control []byte) (files []*os.File) {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return nil
	}
	for i := range messages {
		descriptors, err := unix.ParseUnixRights(&messages[i])
		if err != nil {
			continue
		}
		for _, d := range descriptors {
			files = append(files, os.NewFile(uintptr(d), "handed over"))
		}
	}
	return files
}
