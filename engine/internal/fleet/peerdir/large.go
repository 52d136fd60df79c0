package peerdir

import (
	"maps"
	"runtime"
	"slices"

	"sheaf/engine/internal/host/tabledir"
)

const (
	// maxSmall is the number of files that are all checked every second anyway.
	maxSmall = int(minSweep / sweepPerFile)
	// sweepPerPoll is the number of files of a large directory that each poll checks for edits in place.
	sweepPerPoll = int(PollInterval / sweepPerFile)
	// maxChanged limits the names that wait for [Dir.TakeChanged]. Beyond it, any file may have changed.
	maxChanged = 1024
)

// isLarge reports whether a new file should be read alone. Otherwise each join would make every replica check
// the file of every site. Only on Linux does a listing show which files have been replaced.
func (d *Dir) isLarge() bool {
	return len(d.files) > maxSmall && d.err == nil && runtime.GOOS == "linux"
}

// pollLarge checks the files that are new or unsettled, and the next part of the sweep. After any other change
// to the directory, it checks all files.
func (d *Dir) pollLarge(isQuiet bool) (c Change, scanned bool) {
	var due []string
	if !isQuiet || len(d.unswept) == 0 {
		listing, added, ok := d.list()
		d.listing = listing
		if !ok {
			return d.scan(false), true
		}
		d.unsettled = !tabledir.Unchanged(d.info, listing.Info)
		d.info = listing.Info
		due = append(added, d.doubtfulNames()...)
		if len(d.unswept) == 0 {
			d.unswept = listing.Names()
		}
	}
	n := min(sweepPerPoll, len(d.unswept))
	due = append(due, d.unswept[:n]...)
	d.unswept = d.unswept[n:]
	slices.Sort(due)
	for _, name := range slices.Compact(due) { // A second reading would settle a file at once.
		wasRead, err := d.check(name)
		if err != nil {
			return d.scan(false), true // The scan reports the error.
		}
		scanned = scanned || wasRead
	}
	if !scanned {
		return Change{}, false
	}
	return d.resolve(), true
}

// list returns the present listing, and the names that the previous one lacks. It reports false if
// other files may have changed too.
func (d *Dir) list() (listing tabledir.Listing, added []string, ok bool) {
	listing, err := tabledir.ReadListing(d.path, maxFiles)
	if err != nil {
		return listing, nil, false
	}
	added, ok = listing.AddedSince(d.listing)
	d.noteChanged(added...)
	return listing, added, ok
}

// doubtfulNames returns the files that are unsettled, and those that have come and gone between two listings.
func (d *Dir) doubtfulNames() (names []string) {
	for name, f := range d.files {
		if !f.settled || !d.listing.Has(name) {
			names = append(names, name)
		}
	}
	return names
}

// check reads the named peer's file unless it is known to be unchanged.
func (d *Dir) check(name string) (wasRead bool, err error) {
	info, err := tabledir.Stat(tabledir.Path(d.path, name))
	if err != nil || info == nil && d.files[name] == nil {
		return false, err
	}
	f := d.file(name)
	if f.settled && tabledir.Unchanged(f.info, info) {
		return false, nil
	}
	d.read(f, info, false)
	return true, nil
}

func (d *Dir) noteChanged(names ...string) {
	for _, name := range names {
		if d.changed != nil {
			d.changed[name] = true
		}
	}
	if len(d.changed) > maxChanged {
		d.changed = nil
	}
}

// Relist makes the next [Dir.TakeChanged] cover all that has been added, replaced or removed until now. It applies
// nothing, because a file counts as missing only after two polls.
func (d *Dir) Relist() {
	if !d.isLarge() {
		return
	}
	if _, _, ok := d.list(); !ok {
		d.changed = nil
	}
}

// TakeChanged returns the names of the peers whose files the polls have found changed since its last call. It
// reports false if any file may have changed, which it always does for a small directory.
func (d *Dir) TakeChanged() (names []string, isComplete bool) {
	changed := d.changed
	d.changed = map[string]bool{}
	return slices.Collect(maps.Keys(changed)), changed != nil && d.isLarge()
}
