package clientcert

import "sheaf/internal/base/versioned"

const (
	recordVersion = 1
	// maxFile allows for the encoding of maxBytes and of maxClients with the longest names.
	maxFile = 8 << 20
)

// Whoever can write in the directory can forge proofs, so only the gateway's user has access to it.
var recordFormat = versioned.Format{Version: recordVersion, MaxSize: maxFile, DirMode: 0o700}

// A record is the JSON form of one site's file. Both lists begin with the entry that was used longest ago.
type record struct {
	versioned.Version `json:"version"`
	// Chains has the DER certificates of each proved chain.
	Chains  [][][]byte `json:"chains"`
	Clients []Client   `json:"clients"`
}

func readRecord(path string) (record, error) { return recordFormat.Read(path, parseRecord) }

func parseRecord(text []byte) (r record, err error) {
	err = recordFormat.Unmarshal(text, &r)
	return r, err
}

// write replaces a site's file.
func (r *record) write(path string) error { return recordFormat.Write(path, r) }
