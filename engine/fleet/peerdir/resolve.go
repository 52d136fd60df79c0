package peerdir

import (
	"cmp"
	"slices"
	"strings"
)

// maxRounds bounds the search for edits that are valid only together. Edits that remain after it
// are tried one at a time.
const maxRounds = 8

// resolve puts as many pending files into effect as possible. Removals come first and new peers
// last, so a peer never loses anything that its own file has not given up.
func (d *Dir) resolve() (c Change) {
	var edited, added []*file
	for name, f := range d.pending {
		switch {
		case f.revoked():
			d.revoke(f, &c)
		case f.latest.peer == nil:
		case f.latest == f.active:
			delete(d.pending, name)
		case f.active.peer != nil:
			edited = append(edited, f)
		default:
			added = append(added, f)
		}
	}
	slices.SortFunc(edited, d.bySeniority)
	slices.SortFunc(added, d.bySeniority)
	for _, f := range d.replaceTogether(edited) {
		d.activate(f, &c)
	}
	for _, f := range slices.Concat(edited, added) {
		if f.latest != f.active && len(d.replace(f)) == 1 {
			d.activate(f, &c)
		}
	}
	return c
}

// bySeniority orders files that may compete for a key or a subnet. Times are compared in whole
// seconds, so that files which were deployed together are ordered by name.
func (d *Dir) bySeniority(a, b *file) int {
	return cmp.Or(
		cmp.Compare(d.record.rank(a), d.record.rank(b)),
		cmp.Compare(a.modified.Unix(), b.modified.Unix()),
		strings.Compare(a.name, b.name),
	)
}

// replaceTogether replaces peers in the index in one step, which lets them swap subnets or keys. It
// leaves out files that conflict, and returns the others.
func (d *Dir) replaceTogether(files []*file) []*file {
	for range maxRounds {
		fitting := d.replace(files...)
		if len(fitting) == len(files) {
			return files
		}
		files = fitting
	}
	return nil
}

// replace exchanges the active peers of files for their latest ones in the index, and returns the
// files that fit. Unless all of them fit, the index is left unchanged.
func (d *Dir) replace(files ...*file) (fitting []*file) {
	for _, f := range files {
		d.index.Remove(f.active.peer)
	}
	for _, f := range files {
		f.setError(d.index.Add(f.latest.peer))
		if f.err == nil {
			fitting = append(fitting, f)
		}
	}
	if len(fitting) == len(files) {
		return fitting
	}
	for _, f := range fitting {
		d.index.Remove(f.latest.peer)
	}
	for _, f := range files {
		if f.active.peer != nil {
			_ = d.index.Add(f.active.peer) // The index held exactly these peers before.
		}
	}
	return fitting
}

func (d *Dir) activate(f *file, c *Change) {
	f.active = f.latest
	d.record.stale = true
	delete(d.pending, f.name)
	c.Put = append(c.Put, *f.active.peer)
}

func (d *Dir) revoke(f *file, c *Change) {
	if f.active.peer != nil {
		d.index.Remove(f.active.peer)
		f.active = version{}
		d.record.stale = true
		c.Remove = append(c.Remove, f.name)
	}
	if f.missing {
		delete(d.files, f.name)
		delete(d.pending, f.name)
	}
}
