package siteidentity

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/secretfile"
)

const (
	// recordVersion stays the same when a release adds a field, which earlier releases ignore.
	recordVersion = 1
	// maxIdentities bounds the work for a connection, which reads all identities of its site.
	maxIdentities = 256
	maxRecordSize = 4 << 20
)

// errDamaged replaces the JSON parser's errors, which could quote a part of a key.
var errDamaged = errors.New("the file is damaged; restore it from a backup, or delete it and add the identities again")

// A record is the content of a file in the store, in JSON.
type record struct {
	Version    int        `json:"version"`
	Site       string     `json:"site"`
	Expires    time.Time  `json:"invitation_expires,omitzero"`
	Identities []Identity `json:"identities"`
}

func marshalRecord(h Holder, all []Identity) ([]byte, error) {
	if len(all) > maxIdentities {
		return nil, fmt.Errorf("%s would have %d identities, and the limit is %d", h.Site, len(all), maxIdentities)
	}
	b, err := json.Marshal(record{Version: recordVersion, Site: h.Site, Expires: h.Expires, Identities: all})
	if len(b) > maxRecordSize {
		return nil, fmt.Errorf("the identities of %s would take more than %d MiB", h.Site, maxRecordSize>>20)
	}
	return b, err
}

func parseRecord(b []byte) (r record, err error) {
	err = json.Unmarshal(b, &r)
	incomplete := func(id Identity) bool { return len(id.Chain) == 0 || len(id.Key) == 0 }
	switch {
	case r.Version > recordVersion:
		return record{}, fmt.Errorf("the file has version %d, and this release reads version %d; upgrade sheaf",
			r.Version, recordVersion)
	case err != nil, r.Version < 1, len(r.Identities) == 0, slices.ContainsFunc(r.Identities, incomplete):
		return record{}, errDamaged
	}
	return r, nil
}

// readRecord refuses a file that other users can read, as the gateway does with its own key.
func readRecord(path string) (record, error) {
	info, err := os.Stat(path)
	if err != nil {
		return record{}, err
	}
	if !info.Mode().IsRegular() {
		return record{}, fmt.Errorf("%s is not a regular file", path)
	}
	if err := secretfile.Check(path, info); err != nil {
		return record{}, err
	}
	b, err := boundedfile.Read(path, maxRecordSize)
	if err != nil {
		return record{}, err
	}
	defer clear(b)
	r, err := parseRecord(b)
	if err != nil {
		return record{}, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}
