package adoptrelay

import (
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"slices"

	"sheaf/internal/base/durable"
	"sheaf/internal/base/versioned"
)

// nameFormat has room for 10,000 names of the greatest length.
var nameFormat = versioned.Format{Version: 1, MaxSize: 8 << 20, DirMode: 0o755}

// A nameFile stores the addresses of each name. It exists on disk only while there are addresses to store.
type nameFile struct {
	path    string // path is empty if nothing is stored.
	written map[string][]netip.Addr
}

// A nameRecord is the JSON form of a nameFile.
type nameRecord struct {
	versioned.Version `json:"version"`
	Names             map[string][]netip.Addr `json:"names"`
}

func parseNames(text []byte) (map[string][]netip.Addr, error) {
	var r nameRecord
	err := nameFormat.Unmarshal(text, &r)
	return r.Names, err
}

func (f *nameFile) read() (map[string][]netip.Addr, error) {
	if f.path == "" {
		return nil, nil
	}
	names, err := nameFormat.Read(f.path, parseNames)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	f.written = names
	return names, nil
}

func (f *nameFile) write(names map[string][]netip.Addr) (err error) {
	switch {
	case f.path == "" || maps.EqualFunc(names, f.written, slices.Equal):
		return nil
	case len(names) == 0:
		err = durable.Remove(f.path)
	default:
		err = nameFormat.Write(f.path, &nameRecord{Names: names})
	}
	if err == nil || (errors.Is(err, fs.ErrNotExist) && len(names) == 0) {
		f.written = names
		return nil
	}
	return err
}
