//go:build unix

package credentials

import (
	"io/fs"
	"syscall"
)

func versionOf(info fs.FileInfo) fileVersion {
	id := fileVersion{size: info.Size(), written: info.ModTime()}
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		id.device = uint64(s.Dev)
		id.inode = s.Ino
	}
	return id
}
