// Package flash places the few files that must survive a reboot on OpenWrt, which keeps /var in
// memory. Files that change often and can be rebuilt stay in /var, to spare the router's flash.

package durable

import (
	"os"
	"path/filepath"
	"strings"

	"sheaf/internal/base/boundedfile"
)

// persistentDir is writable even where the root file system is not, and a firmware upgrade keeps it.
const persistentDir = "/etc/sheaf"

// maxFileSize bounds the memory that [Adopt] uses. A router's files are far smaller.
const maxFileSize = 16 << 20

// Dir returns dir, or a directory in flash if this host keeps dir in memory.
func FlashDir(dir string) string {
	if !strings.HasPrefix(dir, "/var/") {
		return dir
	}
	if _, err := os.Stat("/etc/openwrt_release"); err != nil {
		return dir
	}
	return persistentDir
}

// Adopt moves a file of the same name from formerDir to path, if [Dir] has replaced that directory.
// The counts then continue from a file that was kept in memory.
func Adopt(path, formerDir string) error {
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
	content, err := boundedfile.Read(src, maxFileSize)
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
