// Package secretfile decides whether a file's owner and permissions are tight enough for a secret.
//
// A process that is not root also trusts the owner of the file's directory, and its own group if that group can
// write there. Either could replace the file anyway, and the process cannot correct what a network volume imposes.
package secretfile

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"sheaf/internal/base/system"
	"sheaf/internal/base/usertext"
)

// CredentialsDirectory returns the directory in which a service manager passes secrets to this
// process (systemd.exec(5)), or "".
func CredentialsDirectory() string { return os.Getenv("CREDENTIALS_DIRECTORY") }

// Check refuses a file that anyone but its owner can access. The error includes the remedy.
//
// The group may read the file where that cannot be an accident of the umask. This is so if root
// owns the file and has assigned it to another group, as with a Kubernetes fsGroup or Debian's
// ssl-cert. It is also so in the credentials directory, where the group bits show systemd's ACL.
func Check(path string, info fs.FileInfo) error { return newReader(path).check(path, info) }

// CheckOwner refuses a file unless it belongs to this user, to root, or to the user who ran sudo. The owner can read
// the secret and replace it. The error includes the remedy.
func CheckOwner(path string, info fs.FileInfo) error { return newReader(path).checkOwner(path, info) }

// A reader is a process that wants to use a secret.
type reader struct {
	uid, gid int
	// directory holds the file, after any symbolic links. It is nil if it cannot be examined.
	directory fs.FileInfo
}

func newReader(path string) reader {
	r := reader{uid: os.Geteuid(), gid: os.Getegid()}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		r.directory, _ = os.Stat(filepath.Dir(resolved))
	}
	return r
}

func (r reader) check(path string, info fs.FileInfo) error {
	uid, gid, hasOwner := system.Owner(info)
	forbidden := fs.FileMode(0o077)
	switch {
	case r.trustsGroup(gid):
		forbidden = 0o007
	case uid == 0 && gid != 0, isCredential(path):
		forbidden = 0o037
	}
	if mode := info.Mode().Perm(); hasOwner && mode&forbidden != 0 {
		return fmt.Errorf("%s has mode %04o; run: chmod 600 %s", path, mode, usertext.ShellQuote(path))
	}
	return nil
}

func (r reader) checkOwner(path string, info fs.FileInfo) error {
	uid, _, hasOwner := system.Owner(info)
	ranSudo := r.uid == 0 && strconv.Itoa(uid) == os.Getenv("SUDO_UID")
	if !hasOwner || uid == r.uid || uid == 0 || ranSudo || r.trustsUser(uid) {
		return nil
	}
	return fmt.Errorf("%s belongs to user %d; run as that user, or: chown %d %s",
		path, uid, r.uid, usertext.ShellQuote(path))
}

// trustsUser reports whether the reader is not root, and a user owns the directory. A volume such as EFS gives all
// files and directories to one user.
func (r reader) trustsUser(uid int) bool {
	if r.uid == 0 || r.directory == nil {
		return false
	}
	owner, _, _ := system.Owner(r.directory)
	return uid == owner
}

// trustsGroup reports whether the reader is not root, and a group is its own and can replace the directory's files.
// The kubelet leaves a volume like that when it applies an fsGroup.
func (r reader) trustsGroup(gid int) bool {
	if r.uid == 0 || r.directory == nil {
		return false
	}
	_, group, _ := system.Owner(r.directory)
	canReplace := r.directory.Mode()&(fs.ModeSticky|0o030) == 0o030
	return gid == r.gid && gid == group && canReplace
}

func isCredential(path string) bool {
	dir := CredentialsDirectory()
	relative, err := filepath.Rel(dir, path)
	return dir != "" && err == nil && filepath.IsLocal(relative)
}
