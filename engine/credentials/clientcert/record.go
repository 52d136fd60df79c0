package clientcert

import (
	"encoding/json"
	"fmt"
	"path/filepath"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
)

const (
	recordVersion = 1
	// maxFile allows for the encoding of maxBytes and of maxClients with the longest names.
	maxFile = 8 << 20
)

// A record is the JSON form of one site's file. Both lists begin with the entry that was used longest ago.
type record struct {
	Version int `json:"version"`
	// Chains has the DER certificates of each proved chain.
	Chains  [][][]byte `json:"chains"`
	Clients []Client   `json:"clients"`
}

func readRecord(path string) (record, error) {
	text, err := boundedfile.Read(path, maxFile)
	if err != nil {
		return record{}, err
	}
	r, err := parseRecord(text)
	if err != nil {
		return record{}, fmt.Errorf("%s: %w", path, err)
	}
	return r, nil
}

func parseRecord(text []byte) (r record, err error) {
	err = json.Unmarshal(text, &r)
	if r.Version != recordVersion && (err == nil || r.Version != 0) {
		err = fmt.Errorf("it has format %d, and this release reads format %d", r.Version, recordVersion)
	}
	return r, err
}

// write replaces a site's file. Whoever can write in the directory can forge proofs, so only the gateway's user has
// access to it.
func (r *record) write(path string) error {
	text, _ := json.Marshal(r) // These types cannot fail.
	if err := durable.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return durable.Replace(path, text, nil)
}
