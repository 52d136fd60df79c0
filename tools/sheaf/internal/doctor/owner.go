package doctor

import (
	"errors"
	"io/fs"
	"os"
	"strconv"

	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/privilege"
)

// This file keeps doctor from taking its own user for the gateway's. Its fixes would give the files to that user.

// likelyUser returns the user of a gateway that is neither running nor a service.
func (d *doctor) likelyUser() privilege.User {
	uid := d.likelyUID()
	if u, err := lookUpUser(strconv.Itoa(uid), "", nil); err == nil {
		return u
	}
	return privilege.User{UID: uid, GID: uid}
}

func (d *doctor) likelyUID() int {
	me := os.Geteuid()
	file, _ := ownerOf(d.path)
	key, err := ownerOf(d.cfg.Key) // A key that is out of reach counts as root's.
	if errors.Is(err, fs.ErrNotExist) {
		key = file
	}
	switch {
	case me < 0: // Windows has no numeric IDs.
		return me
	case d.cfg.TUN != nil && (me == 0 || !d.host.capable(privilege.CapNetAdmin)):
		return 0
	case me == 0 && key != file: // Root has copied a key, and has yet to take it over.
		return 0
	}
	return int(key)
}

// unreadableFile returns the key or a directory of another user's gateway that this user cannot read, or "".
func (d *doctor) unreadableFile() string {
	paths := []string{d.cfg.Key, d.cfg.PeersDir}
	if d.cfg.Enrol != nil {
		paths = append(paths, d.cfg.Enrol.Directory)
	}
	for _, path := range paths {
		if !d.account.IsCurrent() && errors.Is(system.Access(path, system.Read), fs.ErrPermission) {
			return path
		}
	}
	return ""
}

// failToRead reports a file that this user cannot read, which ends the examination. That is no fault of the gateway.
func (d *doctor) failToRead(about subject, path string) {
	d.cfg = nil
	d.contact = contactFailed
	d.fail(about, fixOtherUser(), "%s cannot be read by this user, so nothing was checked", path)
	d.problems = nil
}

// fixOtherUser is the remedy for a gateway that belongs to another user.
func fixOtherUser() remedy {
	return plain("run doctor as the gateway's user" + system.Choose(", or try sudo", ""))
}

// fixUnreadable is the remedy for a check that this user cannot make, because a file is closed to that user.
func fixUnreadable() remedy {
	return plain(system.Choose("run as root", "run doctor as the gateway's user"))
}
