//go:build unix

package tunnel

import (
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"syscall"
)

// checkOwner refuses a key file that is not the user's, root's, or his who called sudo: its
// owner knows the key, and can put another in its place.
func checkOwner(path string, info fs.FileInfo) error {
	uid, me := int(info.Sys().(*syscall.Stat_t).Uid), os.Geteuid()
	if uid == me || uid == 0 || me == 0 && strconv.Itoa(uid) == os.Getenv("SUDO_UID") {
		return nil
	}
	return fmt.Errorf("%w: %s belongs to user %d; run as that user, or: chown %d %s", ErrOwner, path, uid, me, path)
}
