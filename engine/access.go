package engine

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Who may get at a gateway's files and its control socket, and what the gateway itself has
// to get at while it runs.

// openConfig opens a file of configuration unless others may write to it: who can, can make
// himself a peer. The user's own group, under sudo the caller's, counts as the user, since
// many systems give each user one and the umask 002.
func openConfig(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		mode, gid := info.Mode().Perm(), int(info.Sys().(*syscall.Stat_t).Gid)
		own := gid == os.Getegid() || os.Geteuid() == 0 && strconv.Itoa(gid) == os.Getenv("SUDO_GID")
		if mode&0o002 != 0 || mode&0o020 != 0 && !own {
			err = fmt.Errorf("others may write to %s, mode %04o; run: chmod go-w %s", path, mode, path)
		}
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// userAt returns the user at the other end of a unix socket (SO_PEERCRED, unix(7)).
func userAt(c *net.UnixConn) (int, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	var who *unix.Ucred
	if e := raw.Control(func(fd uintptr) { who, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); e != nil {
		return 0, e
	}
	if err != nil {
		return 0, err
	}
	return int(who.Uid), nil
}

// An ownListener lets in its own user and root, whatever becomes of the mode of its file.
type ownListener struct{ *net.UnixListener }

// Accept hangs up on all others.
func (l ownListener) Accept() (net.Conn, error) {
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		if uid, err := userAt(c); err == nil && (uid == 0 || uid == os.Geteuid()) {
			return c, nil
		}
		c.Close()
	}
}

// checkControl tells whether to believe who answers at c, the socket at path: only its owner
// may connect, and it is the owner who listens. Somebody who took the path first cannot then
// be reached by any other user but root.
func checkControl(c *net.UnixConn, path string) error {
	uid, err := userAt(c)
	if err != nil {
		return err
	}
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return err
	}
	switch me := os.Geteuid(); {
	case s.Mode&0o022 != 0:
		return fmt.Errorf("%w %s: others may use it, mode %04o; run: chmod 600 %s", ErrControl, path, s.Mode&0o777, path)
	case uid != int(s.Uid), me != 0 && uid != me:
		return fmt.Errorf("%w %s: it belongs to user %d, and user %d answers; run as the gateway's user, or restart the gateway", ErrControl, path, s.Uid, uid)
	}
	return nil
}

// A Need is a file or a folder that a gateway opens after its start, when it has given up
// what lets root open anything.
type Need struct {
	Path   string
	Access uint32 // as for access(2)
	For    string // what does not work without it
	Vital  bool   // that would never work, not only after a change
}

// Needs returns those of a configuration that was read from path.
func (c *Config) Needs(path string) (all []Need) {
	const create = unix.W_OK | unix.X_OK
	add := func(what string, access uint32, paths ...string) {
		for _, p := range paths {
			if p != "" {
				all = append(all, Need{Path: p, Access: access, For: what})
			}
		}
	}
	add("a reload", unix.R_OK, path, c.Key)
	for _, t := range c.TLS {
		add("renewing a TLS server's files", unix.R_OK, t.Certificate, t.PrivateKey, t.ClientCA, t.CRL)
		access := uint32(unix.R_OK)
		if t.Empty {
			access |= unix.W_OK
		}
		add("following the key log", access, t.KeyLog)
	}
	for _, f := range c.Forward {
		socket, ok := strings.CutPrefix(f.From, "unix:")
		if !ok {
			a, _, _ := f.vsockFrom() // checked
			socket = a.Path
		}
		if socket != "" && socket[0] != '@' {
			all = append(all, Need{Path: filepath.Dir(socket), Access: create, For: "[[forward]] from " + f.From, Vital: true})
		}
	}
	if c.Terminate != nil {
		_, sockets, _ := c.Terminate.servers() // checked
		for _, a := range sockets {
			add("calling a guest's server", unix.W_OK, a.Path)
		}
	}
	if c.VM != nil {
		add("following the directory of ports", unix.R_OK|unix.X_OK, c.VM.Directory)
	}
	ports, _ := InspectPorts(c)
	for _, p := range ports {
		if p.Dial {
			add("calling the hypervisor of "+p.Name, unix.W_OK, p.Path())
		} else {
			add("changing the port "+p.Name, create, filepath.Dir(p.Path()))
		}
	}
	return all
}
