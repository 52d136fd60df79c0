//go:build !linux

package link

import (
	"errors"
	"net"
	"os"
	"runtime"
)

// listenOwn listens at a file that has socketMode a moment later; Windows goes by its folder.
func listenOwn(path string) (net.Listener, error) {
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

// touch says whether somebody has the socket at path open: ECONNREFUSED is nobody.
func touch(path string) error {
	c, err := net.Dial("unix", path)
	if err != nil {
		return err
	}
	return c.Close()
}

// takeOver closes helper: passt is Linux's.
func takeOver(helper *net.UnixConn) (guest, _ *net.UnixConn, err error) {
	helper.Close()
	return nil, nil, errors.ErrUnsupported
}
