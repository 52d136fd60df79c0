// Package acl gives another user access to a file, and finds what keeps a user from one. It works with the POSIX
// access control lists that acl(5) describes, and needs no privilege.
//
// Limitations: It reads and writes lists only on Linux. It knows nothing of capabilities, AppArmor or SELinux.
package acl

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"sheaf/internal/base/system"
)

// A User holds the IDs by which the kernel decides on access to a file.
type User struct {
	UID    int
	Groups []int // Groups includes the primary group.
}

// LookUp returns the user with a name or a number. A number need not be in the user database.
func LookUp(name string) (User, error) {
	found, err := user.Lookup(name)
	if err != nil {
		uid, numberErr := strconv.ParseUint(name, 10, 31)
		if numberErr != nil {
			return User{}, fmt.Errorf("this host has no user %q", name)
		}
		found, err = user.LookupId(name)
		if err != nil {
			return User{UID: int(uid)}, nil
		}
	}
	uid, err := strconv.Atoi(found.Uid)
	if err != nil {
		return User{}, fmt.Errorf("user %q: %w", name, err)
	}
	u := User{UID: uid}
	member, _ := found.GroupIds() // The user need not be in /etc/group.
	for _, group := range append(member, found.Gid) {
		if gid, err := strconv.Atoi(group); err == nil {
			u.Groups = append(u.Groups, gid)
		}
	}
	return u, nil
}

// Name returns the user's name, or else its number.
func (u User) Name() string {
	number := strconv.Itoa(u.UID)
	if found, err := user.LookupId(number); err == nil {
		return found.Username
	}
	return number
}

// Grant adds the permissions how, as in [system.Access], to those that a user has for a file. No other user gains
// anything. The caller must own the file, which must not be a symbolic link.
func Grant(path string, uid int, how uint16) error {
	l, err := read(path)
	if err == nil {
		err = writeAttribute(path, appendList(nil, l.with(uint32(uid), how)))
	}
	if err != nil {
		return fmt.Errorf("changing the access control list of %s: %w", path, err)
	}
	return nil
}

// Obstacles says what keeps a user from connecting to a socket.
type Obstacles struct {
	Directories []string // Directories lists those above the socket that the user may not enter, from the top down.
	Socket      bool     // Socket is set if the user may not write to the socket itself.
}

// FindObstacles examines the way to a socket, whose path must be absolute.
func FindObstacles(socket string, u User) (o Obstacles, err error) {
	o.Directories, err = closedDirectories(socket, u)
	if err != nil {
		return o, err
	}
	ok, err := permits(socket, u, system.Write)
	o.Socket = !ok && err == nil
	return o, err
}

// closedDirectories returns the directories above a file that a user may not enter, from the top down.
func closedDirectories(path string, u User) (closed []string, err error) {
	dirs, err := directoriesAbove(path)
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		ok, err := permits(dir, u, system.Search)
		if err != nil {
			return closed, err
		}
		if !ok {
			closed = append(closed, dir)
		}
	}
	return closed, nil
}

// directoriesAbove returns the directories that the kernel enters on the way to a file, including those behind
// symbolic links.
func directoriesAbove(path string) (all []string, err error) {
	for written := path; written != filepath.Dir(written); written = filepath.Dir(written) {
		dir, err := filepath.EvalSymlinks(filepath.Dir(written))
		if err != nil {
			return nil, err
		}
		for ; !slices.Contains(all, dir); dir = filepath.Dir(dir) {
			all = append(all, dir)
		}
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) })
	return all, nil
}

// permits reports whether a user has one permission for a file.
func permits(path string, u User, how uint16) (bool, error) {
	info, err := os.Stat(path)
	if err != nil {
		return false, err
	}
	owner, group, ok := system.Owner(info)
	if !ok {
		return false, errors.ErrUnsupported
	}
	l, err := read(path)
	if err != nil {
		return false, err
	}
	return l.permissionsOf(u, owner, group)&how != 0, nil
}

// read returns the list of a file. A file without one gets the list that is equivalent to its mode.
func read(path string) (list, error) {
	b, err := readAttribute(path)
	if err != nil {
		return nil, &fs.PathError{Op: "getxattr", Path: path, Err: err}
	}
	if len(b) > 0 {
		return parseList(b)
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	return listOfMode(info.Mode()), nil
}
