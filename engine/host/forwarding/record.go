package forwarding

import (
	"path/filepath"
	"slices"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/versioned"
)

var recordFormat = versioned.Format{Version: 1, MaxSize: MaxFileSize}

// RecordPath returns the file below root in which a gateway notes what it has done. A reboot deletes that file, as it resets
// the settings.
func RecordPath(root, tunnel string) string {
	return filepath.Join("/", root, filepath.Dir(config.DefaultControlPath()), tunnel+".forwarding")
}

// A record is what a [Keeper] cannot read from the host, and therefore passes on to the gateway's next run.
// Both lists hold the names of settings.
type record struct {
	versioned.Version `json:"version"`
	// Opened has the settings without a line that a Keeper has turned on.
	Opened []string `json:"opened"`
	// Uplinks stands for the interfaces that have had a default route since they got an address.
	Uplinks []string `json:"uplinks"`
}

// readRecord returns an empty record if the file is missing, damaged or of another version.
func readRecord(path string) record {
	r, _ := recordFormat.Read(path, parseRecord)
	return r
}

func parseRecord(text []byte) (r record, err error) {
	err = recordFormat.Unmarshal(text, &r)
	r.Opened = slices.DeleteFunc(r.Opened, func(s string) bool { return InterfaceOf(s) == "" })
	return r, err
}

func (r record) equal(other record) bool {
	return slices.Equal(r.Opened, other.Opened) && slices.Equal(r.Uplinks, other.Uplinks)
}

func (r record) write(path string) error {
	text, err := recordFormat.Marshal(&r)
	if err != nil {
		return err
	}
	dir, err := durable.EnsureDir(filepath.Dir(path), 0o755)
	if err != nil {
		return err
	}
	defer dir.Close()
	return durable.ReplaceIn(dir, filepath.Base(path), text, durable.Public)
}
