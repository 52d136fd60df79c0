package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// PortSuffix ends the name of a port file. The rest of the file name is the name of the port.
const PortSuffix = ".toml"

// maxPortFiles limits the port directory. A directory with more files is refused.
const maxPortFiles = 1 << 12

// ListPortFiles returns the port files in a directory by name.
func ListPortFiles(directory string) (map[string]fs.FileInfo, error) {
	entries, err := os.ReadDir(directory)
	if err != nil {
		return nil, err
	}
	all := make(map[string]fs.FileInfo)
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), PortSuffix) || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		info, err := os.Stat(filepath.Join(directory, e.Name()))
		switch {
		case errors.Is(err, fs.ErrNotExist): // The file was just removed, or is a dangling link.
			continue
		case err != nil:
			return nil, err
		case !info.Mode().IsRegular():
			continue
		case len(all) == maxPortFiles:
			return nil, fmt.Errorf("%s has more than %d ports", directory, maxPortFiles)
		}
		all[e.Name()] = info
	}
	return all, nil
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
	name := strings.TrimSuffix(filepath.Base(path), PortSuffix)
	if p.Name != "" && p.Name != name {
		return p, fmt.Errorf("%s: %w", path, o.locate(fmt.Errorf("name = %q: remove the key, or rename the file to %s", p.Name, p.Name+PortSuffix)))
	}
	p.Name = name
	p.resolve(filepath.Dir(path))
	if err := p.check(); err != nil {
		return p, fmt.Errorf("%s: %w", path, o.locate(err))
	}
	return p, nil
}
