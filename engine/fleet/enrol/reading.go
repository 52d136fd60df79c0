package enrol

import (
	"maps"

	"sheaf/engine/config/tabledir"
)

// A reading is the state of a peer directory at one moment. It is never modified, so goroutines can share it.
type reading struct {
	// listing was taken before the files were read. It is zero if a later listing cannot be compared with it.
	listing tabledir.Listing
	files   map[string]holding
	// err says why the directory cannot be read.
	err error
}

// readPeers checks every file of a peer directory.
func readPeers(directory string, previous reading) reading {
	listing := tabledir.ReadListing(directory)
	files, err := readHoldings(directory, previous.files)
	if err != nil {
		return reading{err: err}
	}
	return reading{listing: listing, files: files}
}

// withNewFiles returns the reading with the files that have been added since. It checks every file only if one has
// been replaced or removed. It misses edits in place, so the reading must be recent.
func (r reading) withNewFiles(directory string) reading {
	listing := tabledir.ReadListing(directory)
	added, ok := listing.AddedSince(r.listing)
	if !ok {
		return readPeers(directory, r)
	}
	files := maps.Clone(r.files)
	for _, name := range added {
		files[name] = checkHolding(directory, name, files[name])
	}
	return reading{listing: listing, files: files}
}
