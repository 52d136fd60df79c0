package vm

import (
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
)

// scanInterval is how often the port directory is scanned. A scan costs one stat call per file.
const scanInterval = time.Second

// portDir keeps ports in step with a directory that has one file per port.
//
// A file is invalid while it is being written, and may be missing while it is being replaced.
// Either state therefore counts only once two consecutive scans have seen it.
type portDir struct {
	path  string
	ports *portTable
	log   *slog.Logger

	// mu guards the fields below. It is taken before the lock of ports.
	mu    sync.Mutex
	files map[string]*portFile
	// fault is the error from listing the directory, if any.
	fault string
}

// portFile is the result of the last scan of one file.
type portFile struct {
	// info is nil if the file must be read again.
	info    fs.FileInfo
	missing bool
	// fault explains why the file was not applied. It is confirmed when it occurs twice in a row.
	fault     string
	confirmed bool
	// logged is the last fault that was written to the log.
	logged string
}

// scan applies new, changed and removed files.
func (d *portDir) scan() {
	d.mu.Lock()
	defer d.mu.Unlock()
	present, err := config.ListPortFiles(d.path)
	if err != nil {
		if err.Error() != d.fault {
			d.log.Error("cannot read the VM port directory; existing ports are kept", "err", err)
		}
		d.fault = err.Error()
		return
	}
	d.fault = ""
	for name, file := range d.files {
		missing := present[name] == nil
		if missing && file.missing {
			delete(d.files, name)
			_ = d.ports.remove(strings.TrimSuffix(name, tabledir.Suffix), fromDirectory) // An invalid file has no port.
		}
		file.missing = missing
	}
	for _, name := range slices.Sorted(maps.Keys(present)) {
		if d.files[name] == nil {
			d.files[name] = &portFile{}
		}
		if file := d.files[name]; file.fault != "" || !tabledir.Unchanged(file.info, present[name]) {
			file.info = present[name]
			d.apply(file, filepath.Join(d.path, name))
		}
	}
}

// apply reads one file and updates its port. The caller holds mu.
func (d *portDir) apply(file *portFile, path string) {
	want, err := config.LoadPort(path)
	if err == nil {
		if err = d.ports.put(&want, fromDirectory); err != nil {
			err = fmt.Errorf("%s: %w", path, err)
		}
	}
	if err == nil {
		if file.logged != "" {
			d.log.Info("VM port file is valid again", "port", want.Name)
		}
		*file = portFile{info: file.info}
		return
	}
	file.confirmed = err.Error() == file.fault
	file.fault = err.Error()
	if file.confirmed && file.fault != file.logged {
		d.log.Error("cannot apply VM port file; the port is unchanged", "err", err)
		file.logged = file.fault
	}
}

// invalidate makes the next scan read every file, which restores ports that a command removed.
func (d *portDir) invalidate() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, file := range d.files {
		file.info = nil
	}
}

// faults returns the directory's fault, followed by the confirmed faults of its files.
func (d *portDir) faults() (all []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, file := range d.files {
		if file.confirmed {
			all = append(all, file.fault)
		}
	}
	slices.Sort(all)
	if d.fault != "" {
		all = slices.Insert(all, 0, d.fault)
	}
	return all
}
