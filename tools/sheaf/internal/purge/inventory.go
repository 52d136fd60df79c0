package purge

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"sheaf/internal/base/controlpath"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/machine"
)

// maxListed limits the files that are named for each directory, because a hub can have thousands.
const maxListed = 20

const notWritten = "sheaf is not known to have written it"

// An inventory divides a gateway's existing files into those to delete and those to keep.
type inventory struct {
	// files is in the order of deletion, and dirs has each directory before its parent.
	files, dirs []string
	// kept has the reason for each path that stays.
	kept map[string]string

	others machine.Neighbours
	shared []string
	seen   map[string]bool
}

func newInventory(p *machine.Files, others machine.Neighbours) *inventory {
	const regular fs.FileMode = 0
	v := &inventory{kept: map[string]string{}, others: others, shared: p.Shared, seen: map[string]bool{}}
	// A socket with a listener is another gateway's, or disappears when this one stops.
	stale := slices.DeleteFunc(p.Sockets, controlpath.IsListening)
	v.files = slices.Concat(v.choose(stale, fs.ModeSocket), v.choose(p.State, regular), v.choose(p.Last, regular))
	v.dirs = v.choose(p.Dirs, fs.ModeDir)
	slices.Sort(v.dirs)
	slices.Reverse(v.dirs)
	v.choose(p.Foreign, fs.ModeType) // No file has that type, so this only notes why each stays.
	var rest []string
	for _, dir := range v.dirs {
		rest = append(rest, machine.Matching(dir, `[^.].*`)...)
	}
	for _, path := range rest {
		if machine.Exists(path) && !v.seen[path] && !controlpath.IsListening(path) && others.UserOf(path) == "" {
			v.kept[path] = notWritten
		}
	}
	return v
}

// choose returns the paths that exist with a type and may be deleted, and notes why the others stay.
func (v *inventory) choose(paths []string, kind fs.FileMode) (chosen []string) {
	for _, path := range paths {
		if path == "" {
			continue
		}
		path = filepath.Clean(path)
		info, err := os.Lstat(path)
		if err != nil || v.seen[path] {
			continue
		}
		v.seen[path] = true
		switch user := v.others.UserOf(path); {
		case user != "" && info.IsDir(): // The files in it are listed instead.
		case user != "":
			v.kept[path] = user + " uses it"
		case info.IsDir() && slices.Contains(v.shared, path):
		case slices.Contains(v.shared, filepath.Dir(path)):
			v.kept[path] = "another hub may share its directory"
		case info.Mode().Type() == fs.ModeSymlink:
			v.kept[path] = "it is a symbolic link to " + machine.Resolve(path)
		case info.Mode().Type() != kind:
			v.kept[path] = notWritten
		default:
			chosen = append(chosen, path)
		}
	}
	return chosen
}

// checkAccess finds the missing permissions that would end a purge halfway.
func (v *inventory) checkAccess() error {
	for _, dir := range v.dirs {
		if err := system.Access(dir, system.Read|system.Search); err != nil {
			return fmt.Errorf("reading %s: %w; run as root", dir, err)
		}
	}
	for _, file := range v.files {
		if err := controlpath.CheckDir(filepath.Dir(file)); errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w; run as root", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// describe returns a line for each file.
func (v *inventory) describe() []string {
	return slices.Concat(
		list("delete", slices.Sorted(slices.Values(v.files)), func(string) string { return "" }),
		list("keep", slices.Sorted(maps.Keys(v.kept)), func(path string) string { return ", because " + v.kept[path] }),
	)
}

func list(verb string, paths []string, remark func(path string) string) (lines []string) {
	counts := map[string]int{}
	for _, path := range paths {
		dir := filepath.Dir(path)
		counts[dir]++
		if counts[dir] <= maxListed {
			lines = append(lines, verb+" "+path+remark(path))
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(counts)) {
		if more := counts[dir] - maxListed; more > 0 {
			lines = append(lines, fmt.Sprintf("%s %d more in %s", verb, more, dir))
		}
	}
	return lines
}

// remove stops at the first failure, so that the key and the configuration outlast all other files.
func (v *inventory) remove() error {
	parents := map[string]bool{}
	for _, file := range v.files {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		parents[filepath.Dir(file)] = true
	}
	for _, dir := range slices.AppendSeq(slices.Clone(v.dirs), maps.Keys(parents)) {
		durable.Sweep(dir)
	}
	for _, dir := range v.dirs {
		_ = os.Remove(dir) // A directory stays if it has other files, or is a mount point.
	}
	return nil
}
