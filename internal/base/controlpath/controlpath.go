package controlpath

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"sheaf/internal/base/system"
)

// ErrControl reports that the control socket cannot be opened or trusted.
var ErrControl = errors.New("control socket")

// These are the paths of the host's shared socket.
const (
	Default  = "/run/sheaf/control"
	Fallback = "/var/run/sheaf/control" // Fallback is for a system without /run.
)

// maxPath is the length of the longest socket path that works on every system. The BSDs have the lowest limit.
const maxPath = 103

// A Gateway describes the gateway whose socket is wanted.
type Gateway struct {
	Shared string // Shared is the path of the host's shared socket.
	File   string // File is the [Canonical] path of the configuration file.
	Key    string // Key is the path of the private key, whose owner is taken for the gateway's user.
	// Fingerprint reads the key.
	Fingerprint func() (string, error)
}

// Path returns the socket at which the gateway listens, or else the one at which it would
// listen if this user started it.
func (g Gateway) Path() string {
	user := g.user()
	own := []string{
		BesideShared(g.Shared, g.File),
		g.File + ".sock",
		filepath.Join(privateDir(user), Name(g.File)+".sock"),
	}
	if system.IsWindows { // The directory of Shared is this user's own there, and takes the place of the one in /tmp.
		own = []string{g.File + ".sock", BesideShared(g.Shared, g.File)}
	}
	for i, path := range own {
		// The service's user does not own its key, but only trusted users can write to the shared directory.
		if isTrusted := i == 0 || ownerOf(path) == user; isTrusted && IsListening(path) {
			return path
		}
	}
	if g.takesShared() {
		return g.Shared
	}
	for _, path := range own {
		if len(path) <= maxPath && CheckDir(filepath.Dir(path)) == nil {
			return path
		}
	}
	return g.Shared
}

// user returns the gateway's user. Only root can reach the gateway of another user.
func (g Gateway) user() int {
	if os.Geteuid() == 0 {
		return ownerOf(g.Key)
	}
	return os.Geteuid()
}

// takesShared reports whether the gateway has the shared socket, or can get it.
func (g Gateway) takesShared() bool {
	fingerprint, err := g.Fingerprint()
	if errors.Is(err, fs.ErrPermission) {
		return true // The gateway is another user's, so this user's permissions say nothing about it.
	}
	mayCreate := !errors.Is(CheckShared(g.Shared), fs.ErrPermission)
	switch err := connect(g.Shared); {
	case err == nil:
		return !Identity{File: g.File, Fingerprint: fingerprint}.IsDisplacedAt(g.Shared)
	case errors.Is(err, fs.ErrPermission):
		// The service must not start a second time while root runs its configuration by hand.
		return mayCreate && g.File == Canonical(ServiceFile)
	}
	return mayCreate
}

// CheckShared returns an error unless this user can create the shared socket. On Windows nobody can, because the
// path is that of the default configuration's own socket.
func CheckShared(shared string) error {
	if system.IsWindows {
		return fs.ErrPermission
	}
	return CheckDir(filepath.Dir(shared))
}

// Canonical returns the one spelling of a file's path, whether or not the file exists. It keeps a link in the last
// element, because a configuration's other files lie beside that link.
func Canonical(file string) string {
	abs, err := filepath.Abs(file)
	dir := filepath.Dir(abs)
	if err != nil || dir == abs {
		return file
	}
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		resolved = Canonical(dir)
	}
	return filepath.Join(resolved, filepath.Base(abs))
}

// Tag returns eight characters that tell a configuration file from the others on its host.
func Tag(file string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(Canonical(file)))) }

// Name returns a short name for what a configuration file keeps in a directory that all gateways use.
func Name(file string) string {
	return fmt.Sprintf("%.16s-%s", strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)), Tag(file))
}

// BesideShared returns a configuration file's own socket in the directory of the shared one.
func BesideShared(shared, file string) string {
	return filepath.Join(filepath.Dir(shared), Name(file)+".sock")
}

// privateDir returns the directory for the sockets that cannot lie beside their configuration. It ignores TMPDIR
// and XDG_RUNTIME_DIR, which differ between a login, cron and sudo.
func privateDir(user int) string { return fmt.Sprintf("/tmp/sheaf-%d", user) }

// IsManaged reports whether [MakeDir] creates the directory of a socket.
func IsManaged(shared, path string) bool {
	dir := filepath.Dir(path)
	return dir == filepath.Dir(shared) || dir == privateDir(os.Geteuid())
}

// MakeDir creates the directory of a socket, if that is one of sheaf's own.
func MakeDir(shared, path string) error {
	if !IsManaged(shared, path) {
		return nil
	}
	dir := filepath.Dir(path)
	if dir != filepath.Dir(shared) {
		return makePrivateDir(dir)
	}
	if err := os.Mkdir(dir, 0o755); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// makePrivateDir refuses an existing directory in which another user could replace a socket.
func makePrivateDir(dir string) error {
	if err := os.Mkdir(dir, 0o700); !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() || info.Mode()&0o022 != 0 || ownerOf(dir) != os.Geteuid() {
		return fmt.Errorf("%s is not a private directory of this user; remove it, or set control to another path", dir)
	}
	return nil
}

// CheckDir returns an error unless this user can create files in a directory, or else the directory itself.
func CheckDir(dir string) error {
	err := system.Access(dir, system.Write|system.Search)
	switch parent := filepath.Dir(dir); {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist) && parent != dir:
		return CheckDir(parent)
	}
	return &fs.PathError{Op: "writing to", Path: dir, Err: err}
}

// IsListening reports whether a process listens at a socket. A socket that this user may not use counts too.
func IsListening(path string) bool {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return false
	}
	err := connect(path)
	return err == nil || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EAGAIN)
}

func connect(path string) error {
	c, err := net.Dial("unix", path)
	if err != nil {
		return err
	}
	return c.Close()
}

// ownerOf returns the owner of a file, or this user if the owner is unknown.
func ownerOf(path string) int {
	if info, err := os.Stat(path); err == nil {
		if uid, _, ok := system.Owner(info); ok {
			return uid
		}
	}
	return os.Geteuid()
}
