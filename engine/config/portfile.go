package config

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"sheaf/engine/config/tabledir"
)

// maxPortFiles limits the port directory. A directory with more files is refused.
const maxPortFiles = 1 << 12

// ListPortFiles returns the port files in a directory by name.
//
// Only sheaf itself needs this.
func ListPortFiles(directory string) (map[string]fs.FileInfo, error) {
	return tabledir.List(directory, maxPortFiles)
}

// LoadPort reads and validates a port file, which holds the keys of [[vm.port]] without the
// header. Relative paths are resolved against its directory.
func LoadPort(path string) (p VMPort, err error) {
	b, err := readTrusted(path, MaxPortFileSize)
	if err != nil {
		return p, err
	}
	o, err := decode(b, &p)
	if err != nil {
		return p, fmt.Errorf("%s: %w", path, err)
	}
	name := strings.TrimSuffix(filepath.Base(path), tabledir.Suffix)
	if p.Name != "" && p.Name != name {
		return p, fmt.Errorf("%s: %w",
			path,
			o.locate(fmt.Errorf("name = %q: remove the key, or rename the file to %s", p.Name, p.Name+tabledir.Suffix)))
	}
	p.Name = name
	resolvePort(&p, filepath.Dir(path))
	if err := checkPort(&p); err != nil {
		return p, fmt.Errorf("%s: %w", path, o.locate(err))
	}
	return p, nil
}
