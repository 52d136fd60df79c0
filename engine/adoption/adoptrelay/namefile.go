package adoptrelay

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/config/configedit"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
)

const (
	fileVersion = 1
	// maxFile allows for 10,000 names of the greatest length.
	maxFile = 8 << 20
)

// A nameFile stores the addresses of each name. It exists on disk only while there are addresses to store.
type nameFile struct {
	path    string // path is empty if nothing is stored.
	written map[string][]netip.Addr
}

// A nameRecord is the JSON form of a nameFile.
type nameRecord struct {
	Version int                     `json:"version"`
	Names   map[string][]netip.Addr `json:"names"`
}

func (f *nameFile) read() (map[string][]netip.Addr, error) {
	if f.path == "" {
		return nil, nil
	}
	text, err := boundedfile.Read(f.path, maxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var r nameRecord
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("%s: %w", f.path, err)
	}
	if r.Version != fileVersion {
		return nil, fmt.Errorf("%s has format %d, and this release reads format %d", f.path, r.Version, fileVersion)
	}
	f.written = r.Names
	return r.Names, nil
}

func (f *nameFile) write(names map[string][]netip.Addr) (err error) {
	switch {
	case f.path == "" || maps.EqualFunc(names, f.written, slices.Equal):
		return nil
	case len(names) == 0:
		err = durable.Remove(f.path)
	default:
		text, _ := json.Marshal(nameRecord{fileVersion, names}) // These types cannot fail.
		err = configedit.WriteState(f.path, text)
	}
	if err == nil || (errors.Is(err, fs.ErrNotExist) && len(names) == 0) {
		f.written = names
		return nil
	}
	return err
}
