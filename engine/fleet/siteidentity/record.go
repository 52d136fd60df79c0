package siteidentity

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"sheaf/internal/base/secretfile"
	"sheaf/internal/base/versioned"
)

const (
	// maxIdentities bounds the work for a connection, which reads all identities of its site.
	maxIdentities = 256
	maxRecordSize = 4 << 20
)

var recordFormat = versioned.Format{Version: 1, MaxSize: maxRecordSize}

// errDamaged replaces the JSON parser's errors, which could quote a part of a key.
var errDamaged = errors.New("the file is damaged; restore it from a backup, or delete it and add the identities again")

// A record is the content of a file in the store, in JSON.
type record struct {
	versioned.Version `json:"version"`
	Site              string     `json:"site"`
	Expires           time.Time  `json:"invitation_expires,omitzero"`
	Identities        []Identity `json:"identities"`
}

func marshalRecord(h Holder, all []Identity) ([]byte, error) {
	if len(all) > maxIdentities {
		return nil, fmt.Errorf("%s would have %d identities, and the limit is %d", h.Site, len(all), maxIdentities)
	}
	b, err := recordFormat.Marshal(&record{Site: h.Site, Expires: h.Expires, Identities: all})
	if len(b) > maxRecordSize {
		return nil, fmt.Errorf("the identities of %s would take more than %d MiB", h.Site, maxRecordSize>>20)
	}
	return b, err
}

func parseRecord(b []byte) (r record, err error) {
	err = recordFormat.Unmarshal(b, &r)
	incomplete := func(id Identity) bool { return len(id.Chain) == 0 || len(id.Key) == 0 }
	switch {
	case errors.Is(err, versioned.ErrNewer):
		return record{}, err
	case err != nil, len(r.Identities) == 0, slices.ContainsFunc(r.Identities, incomplete):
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
	return recordFormat.Read(path, func(b []byte) (record, error) {
		defer clear(b)
		return parseRecord(b)
	})
}
