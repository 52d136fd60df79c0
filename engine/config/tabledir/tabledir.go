// Package tabledir names, lists and compares the files of a directory that holds one peer or one VM
// port in each file.
package tabledir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode"
)

// Suffix ends the name of a file that holds one peer or one VM port. The rest of the file name
// is the name of the peer or port.
const Suffix = ".toml"

const maxPeerName = 200 // This leaves room for the suffix within a file name of 255 bytes.

// CheckName returns an error unless name is safe as the name of a peer file.
func CheckName(name string) error {
	valid := name != "" && len(name) <= maxPeerName && filepath.IsLocal(name)
	for i, r := range name {
		valid = valid && (unicode.IsLetter(r) || unicode.IsDigit(r) ||
			(i > 0 && (unicode.IsMark(r) || strings.ContainsRune("._-", r))))
	}
	if !valid {
		return fmt.Errorf(
			`name %q: expected a letter or digit, followed by letters, digits, ".", "_" and "-", in at most %d bytes`,
			name, maxPeerName)
	}
	return nil
}

// Path returns the path of a peer's file in a directory. The name must be valid.
func Path(directory, name string) string { return filepath.Join(directory, name+Suffix) }

// List returns the peer or port files in a directory by file name. It skips hidden files, such
// as those of editors, git and Kubernetes. A directory with more than limit files is refused.
func List(directory string, limit int) (map[string]fs.FileInfo, error) {
	// The final dot fails unless the directory is searchable, and keeps a named pipe from blocking.
	dir, err := os.Open(directory + string(filepath.Separator) + ".")
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: directory, Err: errors.Unwrap(err)}
	}
	defer dir.Close()
	all := make(map[string]fs.FileInfo)
	for {
		names, err := dir.Readdirnames(1024)
		if err == io.EOF {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		for _, name := range names {
			if _, isTable := NameOf(name); !isTable {
				continue
			}
			switch info, err := Stat(filepath.Join(directory, name)); {
			case err != nil:
				return nil, err
			case info == nil:
			case len(all) == limit:
				return nil, fmt.Errorf("%s has more than %d files", directory, limit)
			default:
				all[name] = info
			}
		}
	}
}

// Stat describes a peer or port file. It returns nil if path does not lead to a regular file.
// A link that cannot be followed describes itself, so that only reading that one file fails.
func Stat(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && !info.Mode().IsRegular():
		return nil, nil
	case err != nil:
		return os.Lstat(path)
	}
	return info, nil
}

// Unchanged reports whether a and b describe the same version of a file. Either may be nil.
func Unchanged(a, b fs.FileInfo) bool {
	return a != nil && b != nil && os.SameFile(a, b) &&
		a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size() && a.Mode() == b.Mode()
}
