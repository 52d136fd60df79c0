//go:build linux

package keylog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxBacklog is how many bytes are read from the end of an existing file. A
	// connection logs up to 900 bytes, so this fills a Store of the default size.
	// Reading it takes less than a second.
	maxBacklog = 64 << 20
	// markLen is the number of bytes by which each read overlaps the previous
	// one. A difference in them shows that the file was truncated, even if it has
	// since grown past the read offset. Eight hexadecimal digits already hold 32
	// random bits.
	markLen = 16
	// chunkLen is how much is read at a time.
	chunkLen = 64 << 10
)

// A file is an open key log, either the current one or one that has been
// rotated.
type file struct {
	f      *os.File
	stat   unix.Stat_t // stat was taken when the file was opened.
	onDisk bool
	grew   time.Time

	offset   int64 // offset is the position of the first unread byte.
	mark     []byte
	lines    lines
	chunk    []byte // chunk is the read buffer, which is zeroed after each use.
	punched  int64  // Everything before this offset has been erased.
	readErr  error
	eraseErr error
}

// openFile opens a key log, at its beginning or maxBacklog before its end.
func openFile(path string, write bool) (*file, error) {
	folder := filepath.Dir(path)
	var s unix.Stat_t
	if err := unix.Stat(folder, &s); err != nil {
		return nil, &os.PathError{Op: "stat", Path: folder, Err: err}
	}
	if s.Mode&0o002 != 0 {
		// Any user could create the file first, and would then own it and be able
		// to read it.
		return nil, fmt.Errorf("%w: any user can create files in %s; move %s to a directory with mode 0700 or 0750",
			ErrRefused, folder, filepath.Base(path))
	}
	// The path may have been replaced since the caller checked it, so do not
	// follow a symbolic link or block on a FIFO.
	flag := os.O_RDONLY
	if write {
		flag = os.O_RDWR
	}
	f, err := os.OpenFile(path, flag|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	t := &file{f: f, chunk: make([]byte, chunkLen), mark: make([]byte, 0, markLen)}
	if err := t.examine(path); err != nil {
		f.Close()
		return nil, err
	}
	t.seek(max(0, t.stat.Size-maxBacklog))
	return t, nil
}

// examine checks the type and permissions of the open file, and records whether
// it is on disk.
func (t *file) examine(path string) error {
	var where unix.Statfs_t
	fd := int(t.f.Fd())
	if err := unix.Fstat(fd, &t.stat); err != nil {
		return &os.PathError{Op: "fstat", Path: path, Err: err}
	}
	if err := checkMode(path, &t.stat); err != nil {
		return err
	}
	if err := unix.Fstatfs(fd, &where); err != nil {
		return &os.PathError{Op: "fstatfs", Path: path, Err: err}
	}
	t.onDisk = uint32(where.Type) != unix.TMPFS_MAGIC && uint32(where.Type) != unix.RAMFS_MAGIC
	return nil
}

// skipHole returns the first offset at or after from that is not in a hole, so
// that erased ranges need not be read.
func (t *file) skipHole(from int64) int64 {
	// Get the size before seeking, so that data appended in between is not
	// skipped.
	var s unix.Stat_t
	if err := unix.Fstat(int(t.f.Fd()), &s); err != nil {
		return from
	}
	to, err := t.f.Seek(from, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO): // No data follows the offset.
		return max(from, s.Size)
	case err != nil: // The file system does not support SEEK_DATA.
		return from
	}
	return to
}

// read reads up to limit new bytes, calls line for each complete line, and
// returns the number of bytes read.
func (t *file) read(limit int, line func([]byte, bool)) (total int) {
	t.readErr = nil
	for total < limit {
		n, err := t.f.ReadAt(t.chunk[:min(chunkLen, len(t.mark)+limit-total)], t.offset-int64(len(t.mark)))
		got := t.chunk[:n]
		if err != nil && !errors.Is(err, io.EOF) {
			t.readErr = err
			return total
		}
		if !bytes.HasPrefix(got, t.mark) { // The file was truncated, and may have grown again.
			clear(got)
			t.lines.reset()
			t.seek(0)
			t.punched = 0
			continue
		}
		fresh := got[len(t.mark):]
		if len(fresh) == 0 {
			clear(got)
			return total
		}
		if fresh[0] == 0 {
			if next := t.skipHole(t.offset); next > t.offset {
				clear(got)
				t.lines.end(line)
				t.seek(next)
				continue
			}
		}
		t.lines.add(fresh, line)
		t.offset += int64(len(fresh))
		total += len(fresh)
		t.mark = append(t.mark[:0], got[max(0, n-markLen):]...)
		clear(got)
	}
	return total
}

// seek sets the offset of the next read, and discards the mark that detects
// truncation.
func (t *file) seek(to int64) {
	clear(t.mark)
	t.mark = t.mark[:0]
	t.offset = to
	t.lines.countFrom(to)
}

// erase punches a hole over the complete lines that have been read.
func (t *file) erase() {
	end := t.offset - int64(len(t.lines.rest))
	if end <= t.punched {
		return
	}
	// A block is freed only if one call covers all of it, so start at the
	// beginning of the block in which the previous hole ended.
	begin := t.punched - t.punched%int64(t.stat.Blksize)
	err := unix.Fallocate(int(t.f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, begin, end-begin)
	if err != nil {
		t.eraseErr = fmt.Errorf(
			"%s is not emptied: %w; empty = true needs a file system that can punch holes: tmpfs, ext4, XFS or Btrfs",
			t.f.Name(), err)
		return
	}
	t.punched = end
	t.eraseErr = nil
	// The erased bytes now read as zeros. Zero them in the mark too, or the next
	// read would mistake the difference for a truncation.
	if from := t.offset - int64(len(t.mark)); from < end {
		clear(t.mark[:end-from])
	}
}

// fault returns the error that prevents reading or erasing the file, if any.
func (t *file) fault() error {
	if t.readErr != nil {
		return t.readErr
	}
	return t.eraseErr
}

// close closes the file and zeroes its buffered contents.
func (t *file) close() {
	t.lines.reset()
	t.seek(0)
	t.f.Close()
}
