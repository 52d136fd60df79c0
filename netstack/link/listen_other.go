//go:build !linux

package link

import (
	"errors"
	"net"
	"os"
	"runtime"
)

// listenPrivate listens at path and then applies socketMode, which leaves a brief gap. On Windows, the directory's
// permissions apply instead.
func listenPrivate(path string) (net.Listener, error) {
	l, err := net.Listen("unix", path)
	if err != nil || runtime.GOOS == "windows" {
		return l, err
	}
	if err := os.Chmod(path, socketMode); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// receiveGuest closes helper and fails, because passt exists only on Linux.
func receiveGuest(helper *net.UnixConn) (guest, _ *net.UnixConn, err error) {
	helper.Close()
	return nil, nil, errors.ErrUnsupported
}
