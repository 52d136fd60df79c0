package configedit

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"slices"
)

// maxDigests limits the record of a gateway whose key is rotated often. Past it, the oldest file counts as the user's.
const maxDigests = 256

// Written says which of a gateway's files init or join has written. It is stored with the [JoinFacts].
type Written struct {
	// Config is false if the user has written the configuration, or if sheaf has done so without a record.
	Config bool `json:"config"`
	// Digests identifies the keys and certificates by their content, so that a file that the user
	// has replaced is not among them.
	Digests []string `json:"sha256"`
}

// ReadWritten returns the record for a configuration file. It is zero if there is none that can be read.
func ReadWritten(configFile string) Written {
	stored, _ := readStored(configFile)
	return stored.Written
}

// Has reports whether sheaf has written a key or certificate.
func (w Written) Has(path string) bool {
	digest := digestOf(path)
	return digest != "" && slices.Contains(w.Digests, digest)
}

// RecordWritten notes that sheaf has written a configuration file, or some of its keys and certificates. The caller
// holds the lock of the directory.
func RecordWritten(configFile string, paths ...string) error {
	stored, _ := readStored(configFile) // A file that cannot be read is replaced.
	w := &stored.Written
	for _, path := range paths {
		if path == configFile {
			w.Config = true
		} else if !w.Has(path) {
			w.Digests = append(w.Digests, digestOf(path))
		}
	}
	w.Digests = w.Digests[max(len(w.Digests)-maxDigests, 0):]
	return stored.store(configFile)
}

// digestOf returns the digest of a file's first PEM block, or "". During a rotation,
// the previous key follows that block.
func digestOf(path string) string {
	block, _ := pem.Decode([]byte(ReadText(path)))
	if block == nil {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(block.Bytes))
}
