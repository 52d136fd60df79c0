package hostsetup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// signalSave sends the signal at which mosquitto saves its database.
func (p *BrokerProcess) signalSave() error {
	if !p.catches(int(syscall.SIGUSR1)) {
		return errors.New("mosquitto is still starting")
	}
	return syscall.Kill(p.pid, syscall.SIGUSR1)
}

// isFull reports whether a directory's file system is known to have no room for an unprivileged user.
func isFull(dir string) bool {
	const reserve = 16 << 10 // A failed save can free the blocks of the earlier database.
	var s syscall.Statfs_t
	return syscall.Statfs(dir, &s) == nil && s.Blocks > 0 && s.Bavail*uint64(s.Bsize) < reserve
}

// openDatabase opens a regular file in a directory that mosquitto's user controls.
func openDatabase(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		f.Close()
		return nil, fmt.Errorf("%s is not a regular file", name)
	}
	return f, nil
}

// copyOwner gives a file the owner and the permissions of another.
func copyOwner(f *os.File, from fs.FileInfo) error {
	s := from.Sys().(*syscall.Stat_t)
	return errors.Join(f.Chown(int(s.Uid), int(s.Gid)), f.Chmod(from.Mode().Perm()))
}
