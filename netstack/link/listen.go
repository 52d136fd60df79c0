package link

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"

	"sheaf/netstack/system"
)

// What can be wrong with the path of a socket. Errors of Listen and of the kinds that
// are opened wrap one of them where one fits.
var (
	ErrInUse    = errors.New("socket is in use by another process")
	ErrOccupied = errors.New("path is taken by another file")
	ErrPath     = errors.New("invalid socket path")
)

const (
	// maxPath is the longest path of a socket in bytes: sun_path has 108, and a zero
	// ends it (unix(7)).
	maxPath = 107

	// socketMode lets in the gateway's own user and root: who reaches the socket of a
	// guest is the guest.
	socketMode = 0o600
)

// Listen makes a stream socket at path that listens, for the gateway's own user only
// (on Linux from its first moment on). A socket that nobody has open any more is replaced; of one
// that somebody has the error is ErrInUse, and of anything else at path ErrOccupied.
// Close of the listener takes the file away.
func Listen(path string) (*net.UnixListener, error) {
	if err := makeWay(path); err != nil {
		return nil, err
	}
	l, err := listenOwn(path)
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	return l.(*net.UnixListener), nil
}

// makeWay removes a socket at path that nobody has open.
func makeWay(path string) error {
	if err := checkPath(path); err != nil {
		return err
	}
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("socket: %w", err)
	case info.Mode().Type() != os.ModeSocket:
		return fmt.Errorf("socket %s: %w: remove the file, or choose another path", path, ErrOccupied)
	}
	switch err := touch(path); {
	case errors.Is(err, system.ECONNREFUSED):
	case err == nil || errors.Is(err, syscall.EPROTOTYPE) || errors.Is(err, syscall.EAGAIN):
		return fmt.Errorf("socket %s: %w: stop it, or choose another path", path, ErrInUse)
	default:
		return fmt.Errorf("socket %s: checking whether it is in use: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("socket: %w", err)
	}
	return nil
}

// checkPath refuses what the kernel would refuse without a reason, and abstract names:
// those have no mode, and so are anybody's.
func checkPath(path string) error {
	switch {
	case path == "" || strings.HasPrefix(path, "@") || strings.Contains(path, "\x00"):
		return fmt.Errorf("socket %q: %w: use a file system path", path, ErrPath)
	case len(path) > maxPath:
		return fmt.Errorf("socket %s: %w: it has %d bytes, more than %d", path, ErrPath, len(path), maxPath)
	}
	return nil
}
