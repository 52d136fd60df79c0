package durable

import (
	"os"
	"path/filepath"
	"strings"

	"sheaf/internal/base/boundedfile"
)

// openWrtDir is writable even where the root file system is not, and a firmware upgrade keeps it.
const openWrtDir = "/etc/sheaf"

// maxMovedSize bounds the memory that [MoveToFlash] uses. A router's files are far smaller.
const maxMovedSize = 16 << 20

// FlashDir returns dir, or a directory in flash if this host keeps dir in memory.
func FlashDir(dir string) string {
	if !strings.HasPrefix(dir, "/var/") {
		return dir
	}
	if _, err := os.Stat("/etc/openwrt_release"); err != nil {
		return dir
	}
	return openWrtDir
}

// MoveToFlash moves a file of the same name from formerDir to path, if [FlashDir] has replaced that
// directory. The counts then continue from a file that was kept in memory.
func MoveToFlash(path, formerDir string) error {
	if dir := FlashDir(formerDir); dir == formerDir || dir != filepath.Dir(path) {
		return nil
	}
	return move(path, filepath.Join(formerDir, filepath.Base(path)))
}

// move moves a regular file to another file system. It does nothing if there is no such file, or if
// dst has content. An empty dst is what a gateway leaves when the flash is full.
func move(dst, src string) error {
	if info, err := os.Stat(dst); err == nil && info.Size() > 0 {
		return nil
	}
	if info, err := os.Lstat(src); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	content, err := boundedfile.Read(src, maxMovedSize)
	if err != nil {
		return err
	}
	if err := MkdirAll(filepath.Dir(dst), 0o755); err != nil {
		return err
	}
	if err := Replace(dst, content, nil); err != nil {
		return err
	}
	return Remove(src)
}
