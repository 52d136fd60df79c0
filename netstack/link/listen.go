package link

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"sheaf/internal/base/system"
)

// These errors describe problems with a socket path. Listen and the Open functions wrap them.
var (
	ErrInUse    = errors.New("socket is in use by another process")
	ErrOccupied = errors.New("path is taken by another file")
	ErrPath     = errors.New("invalid socket path")
)

const (
	// maxPath is the longest socket path in bytes. sun_path holds 108, including the terminating zero (unix(7)).
	maxPath = 107

	// socketMode admits only the gateway's user and root, because anyone who can connect to the socket can act as
	// the guest.
	socketMode = 0o600
)

// Listen creates a listening Unix stream socket at path that only the gateway's user can access. On Linux, the
// file has that mode from the moment it is created. Listen replaces a stale socket. It returns ErrInUse if a
// process has the socket open, and ErrOccupied if path is another kind of file. Closing the listener removes the
// file.
func Listen(path string) (*net.UnixListener, error) {
	if err := removeStale(path); err != nil {
		return nil, err
	}
	l, err := listenPrivate(path)
	if err != nil {
		return nil, fmt.Errorf("socket: %w", err)
	}
	return l.(*net.UnixListener), nil
}

// removeStale removes the socket at path if no process has it open. It fails if anything else occupies path.
func removeStale(path string) error {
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
	switch err := system.ProbeSocket(path); {
	case errors.Is(err, system.ECONNREFUSED):
	case err == nil:
		return fmt.Errorf("socket %s: %w: stop it, or choose another path", path, ErrInUse)
	default:
		return fmt.Errorf("socket %s: checking whether it is in use: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("socket: %w", err)
	}
	return nil
}

// checkPath rejects paths for which the kernel would give only an obscure error. It also rejects abstract socket
// names, which have no permissions and so are open to every user.
func checkPath(path string) error {
	switch {
	case path == "" || strings.HasPrefix(path, "@") || strings.Contains(path, "\x00"):
		return fmt.Errorf("socket %q: %w: use a file system path", path, ErrPath)
	case len(path) > maxPath:
		return fmt.Errorf("socket %s: %w: it has %d bytes, more than %d", path, ErrPath, len(path), maxPath)
	}
	return nil
}
