package tabledir

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"syscall"
)

// These are the offsets in a linux_dirent64, which begins with the inode number; see getdents(2).
const (
	direntLength = 16
	direntName   = 19
)

// readInodes returns the inode numbers of a directory's entries, which package os does not reveal.
func readInodes(dir *os.File, limit int) (map[string]uint64, error) {
	inodes := make(map[string]uint64)
	buffer := make([]byte, 32<<10)
	for {
		n, err := syscall.ReadDirent(int(dir.Fd()), buffer)
		if err != nil || n == 0 {
			return inodes, err
		}
		for entries := buffer[:n]; len(entries) > 0; {
			length := binary.NativeEndian.Uint16(entries[direntLength:])
			name, _, _ := bytes.Cut(entries[direntName:length], []byte{0})
			inodes[string(name)] = binary.NativeEndian.Uint64(entries)
			entries = entries[length:]
		}
		if len(inodes) > limit {
			return nil, fmt.Errorf("it has more than %d entries", limit)
		}
	}
}
